"""Chooses the weights that a training keeps, by a metric on held-out clips, and stops it early.

Source of the blends: Wortsman et al., "Robust Fine-Tuning of Zero-Shot Models", CVPR 2022, Sec. 3.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager, nullcontext
from typing import Any, NotRequired, TypedDict

import torch
from torch import Tensor, nn

from pipelines.training.monitoring import COLLAPSE, Metrics, score_name

BLENDS = (0.75, 0.5, 0.25)
"""The blends to try, each as the share of the best trained weights; the rest is initial weights."""

Weights = dict[str, Tensor]


class MetricOutcome(TypedDict):
    """The values of the metric by which a training was validated, if that is not PSNR."""

    name: str
    higher_is_better: bool
    kept: float
    initial: float


class Outcome(TypedDict):
    """How a training ended. All PSNRs are those of the validation, in dB."""

    steps: int
    """Steps done."""
    step: int
    """The step whose weights were kept; 0 for the initial weights."""
    blend: float
    """The share of that step's weights in the kept ones; the rest are the initial weights."""
    psnr: float
    """The PSNR of the kept weights."""
    initial_psnr: float
    highest_psnr: float
    last_psnr: float
    metric: NotRequired[MetricOutcome]


class Selection:
    """Tracks a training's validations and its best weights so far.

    Args:
        network: the network that is validated, with its initial weights.
        keep_best: whether to keep the best weights instead of the last.
        patience: the number of validations in a row without a new best after which the training
            stops; None for no limit.
        metric: the name of the metric that decides what is best.
        higher_is_better: the direction of that metric.
    """

    def __init__(
        self,
        network: nn.Module,
        keep_best: bool,
        patience: int | None,
        metric: str = "psnr",
        higher_is_better: bool = True,
    ) -> None:
        self._network, self._patience = network, patience
        self._metric, self._higher_is_better = metric, higher_is_better
        self._initial = _copy(network) if keep_best else None
        self._psnrs: dict[int, float] = {}
        self._values: dict[int, float] = {}
        """The deciding metric, by step."""
        self._best: Weights | None = None
        self._outcome: Outcome | None = None

    @property
    def exhausted(self) -> bool:
        """Whether to stop early: `patience` validations in a row have brought no new best."""
        if self._patience is None or not self._values:
            return False
        best = self._best_of(self._values)
        return sum(step > best for step in self._values) >= self._patience

    def add(self, step: int, psnr: float | Metrics) -> None:
        """Record a validation at a step, and copy the weights if they are to be kept.

        The validation is given as its metrics by name, or as its PSNR if that decides.
        """
        self._psnrs[step], self._values[step] = self._read(psnr)
        if self._initial is not None and step and step == self._best_trained_step():
            self._best = _copy(self._network)

    def finish(self, validate: Callable[[], float | Metrics]) -> None:
        """Choose the weights to keep, and record the outcome of the training.

        With `keep_best`, the candidates are the initial weights, the best trained ones and their
        `BLENDS`. `validate` returns the validation of the network's current weights, as `add` takes
        it. The network's weights are unchanged afterwards.
        """
        # Nothing was validated, or the training resumed from a state of an earlier release.
        if 0 not in self._psnrs:
            return
        last = max(self._psnrs)
        step, blend, psnr, value = last, 1.0, self._psnrs[last], self._values[last]
        if self._initial is not None and self._best is not None:
            step = self._best_trained_step()
            psnrs = {0.0: self._psnrs[0], 1.0: self._psnrs[step]}
            values = {0.0: self._values[0], 1.0: self._values[step]}
            for share in BLENDS:
                with self._holding(mix(self._initial, self._best, share)):
                    psnrs[share], values[share] = self._read(validate())
            blend = self._best_of(values)
            psnr, value = psnrs[blend], values[blend]
            self._best = mix(self._initial, self._best, blend)
        self._outcome = Outcome(
            steps=last,
            step=step if blend else 0,
            blend=blend or 1.0,
            psnr=psnr,
            initial_psnr=self._psnrs[0],
            highest_psnr=max(self._psnrs.values()),
            last_psnr=self._psnrs[last],
        )
        if self._metric != "psnr":
            self._outcome["metric"] = MetricOutcome(
                name=self._metric,
                higher_is_better=self._higher_is_better,
                kept=value,
                initial=self._values[0],
            )

    def holding_kept(self) -> AbstractContextManager[None]:
        """After `finish`, return a context in which the network has the weights that are kept."""
        if self._outcome is None or self._best is None:
            return nullcontext()
        return self._holding(self._best)

    @contextmanager
    def _holding(self, weights: Weights) -> Iterator[None]:
        current = _copy(self._network)
        self._network.load_state_dict(weights)
        yield
        self._network.load_state_dict(current)

    def state(self) -> dict[str, Any]:
        """Return the state to save in a checkpoint.

        It has `psnrs` by step, and `values` of a deciding metric that is not PSNR; `best`, the best
        trained weights or, after `finish`, the kept ones; and `outcome`, which is None before
        `finish`.
        """
        state = {"psnrs": dict(self._psnrs), "best": self._best, "outcome": self._outcome}
        return state if self._metric == "psnr" else state | {"values": dict(self._values)}

    def restore(self, state: Mapping[str, Any]) -> None:
        """Resume from a dict that `state` returned."""
        self._psnrs = dict(state["psnrs"])
        self._values = dict(state.get("values", self._psnrs))
        self._best = state["best"]
        self._outcome = state["outcome"]

    def _read(self, validation: float | Metrics) -> tuple[float, float]:
        """Return a validation's PSNR and its deciding metric."""
        metrics = validation if isinstance(validation, dict) else {"psnr": validation}
        return metrics["psnr"], metrics[self._metric]

    def _best_of[Candidate](self, values: Mapping[Candidate, float]) -> Candidate:
        """Return the first candidate with the best value."""
        return (max if self._higher_is_better else min)(values, key=values.__getitem__)

    def _best_trained_step(self) -> int:
        return self._best_of({step: value for step, value in self._values.items() if step})


def mix(first: Mapping[str, Tensor], second: Mapping[str, Tensor], share: float) -> Weights:
    """Interpolate two state dicts of one network: `(1 - share) * first + share * second`.

    Integer buffers are taken from the dict with the larger share.
    """
    nearer = second if share >= 0.5 else first
    if share in (0, 1):
        return dict(nearer)
    mixed = {}
    for name, value in nearer.items():
        if value.is_floating_point():
            mixed[name] = torch.lerp(first[name], second[name], share)
        else:
            mixed[name] = value
    return mixed


def describe(
    outcome: Outcome,
    iterations: int,
    keep_best: bool,
    split: str = "validation",
    collapse: float = COLLAPSE,
) -> list[str]:
    """Return model-card notes on a collapse, an early stop and the step that was kept.

    A collapse means that the last PSNR is more than `collapse` dB below the highest. The list is
    empty for an ordinary training that keeps its last weights.

    Args:
        iterations: the number of steps that the recipe planned.
        keep_best: whether the recipe has `keep: best`.
        split: names the clips that the PSNRs were measured on.
    """
    notes = []
    if outcome["highest_psnr"] - outcome["last_psnr"] > collapse:
        advice = (
            "lower `rate`"
            if keep_best
            else "these last weights were kept; lower `rate`, or set `keep: best`"
        )
        notes.append(
            f"{score_name(split)} collapsed from {outcome['highest_psnr']:.2f} to "
            f"{outcome['last_psnr']:.2f} dB: {advice}"
        )
    if outcome["steps"] < iterations:
        notes.append(
            f"stopped early, at step {outcome['steps']} of {iterations}, because the validation no "
            "longer improved"
        )
    score = f"{outcome['psnr']:.2f} dB"
    gain = f"{outcome['psnr'] - outcome['initial_psnr']:+.2f} dB"
    if metric := outcome.get("metric"):
        score = f"{metric['name']} {metric['kept']:.4g}"
        gain = f"{metric['kept'] - metric['initial']:+.4g}"
    if keep_best and not outcome["step"]:
        notes.append(
            f"nothing was gained: no step beat the initial weights ({score} in validation), so "
            "they were kept"
        )
    elif keep_best:
        blend = (
            f", blended at {outcome['blend']:.0%} with the initial weights"
            if outcome["blend"] < 1
            else ""
        )
        notes.append(
            f"kept step {outcome['step']}{blend}: {score} in validation, {gain} over the initial "
            "weights"
        )
    return notes


def _copy(network: nn.Module) -> Weights:
    return {
        name: value.detach().to("cpu", copy=True) for name, value in network.state_dict().items()
    }

"""Chooses the weights that a training keeps, by PSNR on held-out clips, and stops it early.

Source of the blends: Wortsman et al., "Robust Fine-Tuning of Zero-Shot Models", CVPR 2022, Sec. 3.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, TypedDict

import torch
from torch import Tensor, nn

from pipelines.monitoring import COLLAPSE, score_name

BLENDS = (0.75, 0.5, 0.25)
"""The blends to try, each as the share of the best trained weights; the rest is initial weights."""

Weights = dict[str, Tensor]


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


class Selection:
    """Tracks a training's validation PSNRs and its best weights so far.

    Args:
        network: the network that is validated, with its initial weights.
        keep_best: whether to keep the best weights instead of the last.
        patience: the number of validations in a row without a new best after which the training
            stops; None for no limit.
    """

    def __init__(self, network: nn.Module, keep_best: bool, patience: int | None) -> None:
        self._network, self._patience = network, patience
        self._initial = _copy(network) if keep_best else None
        self._psnrs: dict[int, float] = {}
        self._best: Weights | None = None
        self._outcome: Outcome | None = None

    @property
    def exhausted(self) -> bool:
        """Whether to stop early: `patience` validations in a row have brought no new best."""
        if self._patience is None or not self._psnrs:
            return False
        best = _best_step(self._psnrs)
        return sum(step > best for step in self._psnrs) >= self._patience

    def add(self, step: int, psnr: float) -> None:
        """Record the validation PSNR at a step, and copy the weights if they are to be kept."""
        self._psnrs[step] = psnr
        if self._initial is not None and step and step == _best_step(self._trained()):
            self._best = _copy(self._network)

    def finish(self, validate: Callable[[], float]) -> None:
        """Choose the weights to keep, and record the outcome of the training.

        With `keep_best`, the candidates are the initial weights, the best trained ones and their
        `BLENDS`. `validate` returns the PSNR of the network's current weights. The network's
        weights are unchanged afterwards.
        """
        # Nothing was validated, or the training resumed from a state of an earlier release.
        if 0 not in self._psnrs:
            return
        last = max(self._psnrs)
        step, blend, psnr = last, 1.0, self._psnrs[last]
        if self._initial is not None and self._best is not None:
            step = _best_step(self._trained())
            psnrs = {0.0: self._psnrs[0], 1.0: self._psnrs[step]}
            current = _copy(self._network)
            for share in BLENDS:
                self._network.load_state_dict(mix(self._initial, self._best, share))
                psnrs[share] = validate()
            self._network.load_state_dict(current)
            blend, psnr = max(psnrs.items(), key=lambda item: item[1])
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

    def state(self) -> dict[str, Any]:
        """Return the state to save in a checkpoint.

        It has `psnrs` by step; `best`, the best trained weights or, after `finish`, the kept ones;
        and `outcome`, which is None before `finish`.
        """
        return {"psnrs": dict(self._psnrs), "best": self._best, "outcome": self._outcome}

    def restore(self, state: Mapping[str, Any]) -> None:
        """Resume from a dict that `state` returned."""
        self._psnrs = dict(state["psnrs"])
        self._best = state["best"]
        self._outcome = state["outcome"]

    def _trained(self) -> dict[int, float]:
        return {step: psnr for step, psnr in self._psnrs.items() if step}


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
    outcome: Outcome, iterations: int, keep_best: bool, split: str = "validation"
) -> list[str]:
    """Return model-card notes on a collapse, an early stop and the step that was kept.

    A collapse means that the last PSNR is more than `COLLAPSE` dB below the highest. The list is
    empty for an ordinary training that keeps its last weights.

    Args:
        iterations: the number of steps that the recipe planned.
        keep_best: whether the recipe has `keep: best`.
        split: names the clips that the PSNRs were measured on.
    """
    notes = []
    if outcome["highest_psnr"] - outcome["last_psnr"] > COLLAPSE:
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
    if keep_best and not outcome["step"]:
        notes.append(
            f"nothing was gained: no step beat the initial weights ({outcome['psnr']:.2f} dB in "
            "validation), so they were kept"
        )
    elif keep_best:
        blend = (
            f", blended at {outcome['blend']:.0%} with the initial weights"
            if outcome["blend"] < 1
            else ""
        )
        gain = outcome["psnr"] - outcome["initial_psnr"]
        notes.append(
            f"kept step {outcome['step']}{blend}: {outcome['psnr']:.2f} dB in validation, "
            f"{gain:+.2f} dB over the initial weights"
        )
    return notes


def _best_step(psnrs: Mapping[int, float]) -> int:
    """Return the earliest step with the highest PSNR."""
    return max(psnrs, key=psnrs.__getitem__)


def _copy(network: nn.Module) -> Weights:
    return {
        name: value.detach().to("cpu", copy=True) for name, value in network.state_dict().items()
    }

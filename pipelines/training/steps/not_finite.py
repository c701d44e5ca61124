"""Explains a loss or gradient that is not finite, by repeating its step one sample at a time."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress

import torch
from torch import Tensor

from pipelines.params import BaseTraining
from pipelines.support.errors import VSRError
from pipelines.training.batches.batch import Batch
from pipelines.training.optimisation.readings import NotFinite
from pipelines.training.steps.passes import Passes
from pipelines.training.task_protocol import Task

_WILD = 1e3
"""Restored values beyond this show a broken network. Frames are in [0, 1]."""


class Search:
    """Finds the sample and the loss term of a step that are not finite.

    Args:
        task: may have `clip_of(step, index)`, the name of a sample's clip, and `outputs(batch)`,
            the tensors of its network by name.
        passes: those of the learner whose update has failed. Its weights are still those before
            the step.
    """

    def __init__(self, task: Task, passes: Passes, schedule: BaseTraining) -> None:
        self._task, self._learner, self._schedule = task, passes.learner, schedule
        self._device, self._autocast = passes.device, passes.autocast
        passes.select_gradients()

    def explain(self, error: NotFinite) -> str:
        """Return the message for an `error`: what is not finite, where, and what to do."""
        step = error.step
        if begin_step := getattr(self._task, "begin_step", None):
            begin_step(step)
        # Some networks cannot run on one sample, and the search must not hide the error.
        with suppress(RuntimeError, ValueError, VSRError):
            for index in range(self._schedule.batch):
                batch = self._task.batch(step, [index], self._device)
                if fault := self._fault(batch):
                    clip_of = getattr(self._task, "clip_of", None)
                    clip = f" of clip {clip_of(step, index)!r}" if clip_of else ""
                    return (
                        f"{error.facts}, as {fault} on a sample{clip}: {self._advice(batch, step)}."
                    )
        return f"{error.facts}, in {' and '.join(error.terms) or 'no single term'}: {self._calm()}."

    def _fault(self, batch: Batch) -> str | None:
        """Name the first term whose value or gradient is not finite on a batch; None if all are."""
        with self._autocast():
            for learner in self._task.learners:  # earlier ones add tensors that this one needs
                terms = self._task.loss(learner.name, batch)
                if learner is self._learner:
                    break
        whose = "the" if self._learner is self._task.learners[0] else f"the {self._learner.name}'s"
        for name, term in terms.items():
            if not term.isfinite():
                return f"{whose} term {name} is {term.item():g}"
        network = self._learner.network
        for name, term in terms.items():
            if term.requires_grad:
                network.zero_grad()
                term.backward(retain_graph=True)
                gradients = [each.grad for each in network.parameters() if each.grad is not None]
                if not torch.nn.utils.get_total_norm(gradients).isfinite():
                    return f"{whose} term {name} has no finite gradient"
        return None

    def _advice(self, batch: Batch, step: int) -> str:
        """Say what to do about a sample that has a `_fault`."""
        damaged = [name for name, value in batch.items() if not value.isfinite().all()]
        if damaged and damaged != ["restored"]:
            return f"its input {damaged[0]} is not finite, so correct that or exclude the clip"
        is_wild = self._is_wild(batch)
        network_is_sound = is_wild is False and self._learner is self._task.learners[0]
        # If a sample that the step before could learn from fails too, the weights are to blame.
        fails_on_others = step > 0 and self._fault(self._task.batch(step - 1, [0], self._device))
        if fails_on_others and not network_is_sound:
            return f"the training has diverged, so {self._calm()}"
        guard = "a division, root or logarithm against zeros, as in a flat frame"
        if is_wild:
            return f"the network's output is broken there, so guard {guard}, or {self._calm()}"
        return f"guard {guard}, in that loss or in the network"

    @torch.no_grad()
    def _is_wild(self, batch: Batch) -> bool | None:
        """Whether the restored frames of a batch are huge or not finite; None if unknown."""
        outputs: Callable[[Batch], dict[str, Tensor]] | None = getattr(self._task, "outputs", None)
        if outputs is None or "lr" not in batch:
            return None
        with self._autocast():
            restored = outputs(batch).get("restored")
        return None if restored is None else not restored.abs().max() < _WILD

    def _calm(self) -> str:
        """The remedies for a divergence that the recipe has not tried yet."""
        learning = self._learner.learning
        is_first = self._learner is self._task.learners[0]
        remedies = ["lower `rate`" if is_first else f"lower the {self._learner.name}'s `rate`"]
        if learning.clip_gradients is None:
            remedies.append("set `clip_gradients`")
        if self._schedule.precision == "float16":
            remedies.append("set `precision: bfloat16`")
        return " or ".join(remedies)

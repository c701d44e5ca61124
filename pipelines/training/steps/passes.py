"""The forward and backward pass of a learner over one micro-batch, as a CUDA graph where it can be.

Only the pass is a graph. The exchange of gradients and the optimiser take a few launches, so they
run as they are, and work alike with micro-batches, several GPUs and a user's optimiser.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager
from functools import partial

import torch
from torch import Tensor

from pipelines.params import TrainingPrecision
from pipelines.restoring.speed import AUTOCAST
from pipelines.support.machine import graphs
from pipelines.training.batches.batch import Batch
from pipelines.training.learners import Backward, Learner
from pipelines.training.task_protocol import Task
from pipelines.training.variables import OwnVariables


class Passes:
    """Computes the gradients of one of a task's learners.

    Args:
        variables: those of the task's foreign code.
    """

    def __init__(
        self,
        task: Task,
        learner: Learner,
        precision: TrainingPrecision,
        device: torch.device,
        variables: OwnVariables,
    ) -> None:
        self.learner = learner
        self.device = device
        self._task = task
        self._variables = variables
        self._step = 0
        dtype = AUTOCAST.get(precision)
        self.autocast = partial(torch.autocast, device.type, dtype, enabled=dtype is not None)
        self.replayed = self.new_replay()

    def new_replay(self) -> graphs.Replayed[tuple[Backward, Batch]]:
        """Return `plain` as a function that has not been captured yet."""
        return graphs.Replayed(self.plain, self.device, trial=self._without_host_state)

    def begin_step(self, step: int) -> None:
        """Note the step, which decides what is frozen. A group that thaws ends the graphs."""
        if step != self._step and self.learner.unfreezes(step):
            self.release()
        self._step = step

    def release(self) -> None:
        """Free the memory of the graphs, which also holds the last gradients."""
        if self.replayed.is_replaying:
            self.learner.clear_gradients()
            self.replayed.release()

    def select_gradients(self) -> None:
        """Let only those parameters of the task have gradients that this learner trains now."""
        for other in self._task.learners:
            other.disable_gradients()
        self.learner.enable_gradients(self._step)

    def plain(self, batch: Batch, weight: float) -> tuple[Backward, Batch]:
        """Backpropagate the learner's loss on a micro-batch, times `weight`.

        Returns:
            The result of `Learner.backward`, and the tensors that the loss has added to the batch.
        """
        self.select_gradients()
        extended = dict(batch)
        with self.autocast():
            terms = self._task.loss(self.learner.name, extended)
        added = {name: value for name, value in extended.items() if value is not batch.get(name)}
        return self.learner.backward(terms, weight), added

    @contextmanager
    def same_buffers(self) -> Iterator[None]:
        """Restore the buffers of all networks, and the variables of foreign code, after the block.

        A spectral norm refines its estimate in every pass, and each micro-batch must see the same
        estimate as the whole batch would.
        """
        saved = [(buffer, buffer.clone()) for buffer in self._buffers()]
        try:
            with self._variables.unchanged():
                yield
        finally:
            for buffer, value in saved:
                buffer.copy_(value)

    def extra_pass(self) -> AbstractContextManager[None]:
        """Return a context for a pass that changes neither buffers, variables nor random numbers."""
        return graphs.undone(self.same_buffers(), self.device)

    @contextmanager
    def _without_host_state(self) -> Iterator[None]:
        """Like `same_buffers`, but refuse a graph if the block changes what a graph could not."""
        before = self._buffers()
        with self.same_buffers(), self._variables.watching() as changed:
            yield
            is_replaced = [*map(id, self._buffers())] != [*map(id, before)]
        if changed or is_replaced:
            what = f"`{changed[0]}`" if changed else "a buffer by assignment"
            raise graphs.NotReplayable(f"it changes {what}")

    def _buffers(self) -> list[Tensor]:
        return [buffer for learner in self._task.learners for buffer in learner.network.buffers()]

"""Takes the micro-batches of a step through all learners of a task, and updates their weights."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, nullcontext
from typing import Any

import torch
from torch import distributed

from pipelines.own_code import OwnCodeError
from pipelines.params import BaseTraining
from pipelines.support.errors import Diverged
from pipelines.support.machine import graphs
from pipelines.support.machine.memory import is_out_of_gpu_memory
from pipelines.training import ranks
from pipelines.training.batch_statistics import check_divisible
from pipelines.training.batches.batch import Batch
from pipelines.training.batches.microbatches import BatchTooLarge
from pipelines.training.monitoring import Metrics
from pipelines.training.optimisation import readings
from pipelines.training.steps import not_finite, tuning
from pipelines.training.steps.passes import Passes
from pipelines.training.task_protocol import Task
from pipelines.training.variables import OwnVariables

_STEPS_FOR_A_GRAPH = 10
"""A graph is captured if at least so many steps come before the next validation, which frees it."""


class Updates(ExitStack):
    """Updates all learners of a task in every step. It is a context manager for a whole training.

    Args:
        sizes: the number of samples in each micro-batch of this rank.
        variables: those of the task's foreign code.
        hosts: the ranks' group on the CPU, if there are several.
    """

    def __init__(
        self,
        task: Task,
        schedule: BaseTraining,
        device: torch.device,
        sizes: Sequence[int],
        variables: OwnVariables,
        hosts: distributed.ProcessGroup | None,
    ) -> None:
        super().__init__()
        self._task = task
        self._schedule = schedule
        self._device = device
        self._hosts = hosts
        self._share = sum(sizes) / schedule.batch
        self._largest = max(sizes)
        # Losses are means over a micro-batch, and the gradients of the ranks are averaged.
        world = hosts.size() if hosts else 1
        self._weights = [size * world / schedule.batch for size in sizes]
        self._passes = [
            Passes(task, learner, schedule.precision, device, variables)
            for learner in task.learners
        ]
        self._unread: list[readings.Reading] = []
        self._steps_done = 0
        self._tuned: list[str] = []
        self._has_replayed = False
        # A proof takes extra passes, in which a user's code might wait for the other workers.
        self._is_tried = graphs.can_replay(device) and not (hosts and variables.has_code)
        self._why_plain = None if self._is_tried else "a user's code runs on several GPUs"
        if self._is_tried and getattr(task, "reads_step", False):
            self._why_plain = "the network or a loss reads the number of the step"
        if hosts:
            for learner in task.learners:
                for network in dict.fromkeys([learner.network, learner.final]):
                    ranks.broadcast(network.parameters())
        self.callback(self.release)

    def run(self, step: int, batches: Iterable[Batch]) -> None:
        """Update every learner once on a step's micro-batches. `read` returns the metrics.

        Raises:
            BatchTooLarge: the GPU ran out of memory.
            VSRError: a loss or its gradient is not finite, if a learner has waited for that.
        """
        if begin_step := getattr(self._task, "begin_step", None):
            begin_step(step)
        with self._explaining_errors():
            # Later learners need the micro-batches again, with the tensors that earlier ones added.
            batches = list(batches) if len(self._passes) > 1 else batches
            for passes in self._passes:
                self._unread.append(self._update(passes, step, batches))
        self._steps_done += 1

    def read(self) -> Iterator[tuple[int, Metrics]]:
        """Wait for the device, and yield the number and the metrics of each step not yet read.

        The metrics of all but the first learner are prefixed with its name and `/`.

        Raises:
            VSRError: a loss or its gradient was not finite.
        """
        unread, self._unread = self._unread, []
        first, last = self._task.learners[0].name, self._task.learners[-1].name
        of_step: Metrics = {}
        with self._explaining_errors():
            for reading, metrics in zip(unread, readings.fetch(unread), strict=True):
                prefix = "" if reading.learner == first else f"{reading.learner}/"
                of_step |= {prefix + name: value for name, value in metrics.items()}
                if reading.learner == last:
                    yield reading.step, of_step
                    of_step = {}

    def release(self) -> None:
        """Free the memory of all graphs, for a validation. The next step captures them again."""
        for passes in self._passes:
            passes.release()

    def describe(self) -> str | None:
        """Say how the first learner's passes ran on a GPU, and why not faster; None on a CPU."""
        if not graphs.can_replay(self._device):
            return None
        reason = self._why_plain or self._passes[0].replayed.why_plain
        if not reason and not self._has_replayed:
            reason = "there were too few steps between validations"
        way = f"not as a CUDA graph, as {reason}" if reason else "as a CUDA graph"
        return "; ".join([way, *self._tuned])

    @contextmanager
    def _explaining_errors(self) -> Iterator[None]:
        try:
            yield
        except readings.NotFinite as error:
            self.release()
            passes = next(each for each in self._passes if each.learner.name == error.learner)
            raise Diverged(
                not_finite.Search(self._task, passes, self._schedule).explain(error)
            ) from None
        except (RuntimeError, OwnCodeError) as error:
            if is_out_of_gpu_memory(error):
                if self._largest > 1:
                    check_divisible(learner.network for learner in self._task.learners)
                raise BatchTooLarge(self._largest) from error
            raise

    def _update(self, passes: Passes, step: int, batches: Iterable[Batch]) -> readings.Reading:
        """Backpropagate all micro-batches of a step for one learner, and update its weights."""
        learner = passes.learner
        passes.begin_step(step)
        learner.clear_gradients()
        is_divided = self._hosts is not None or len(self._weights) > 1
        if is_divided and getattr(self._task, "needs_whole_batch", False):
            batches = self._with_whole_batch(passes, list(batches))
        for index, (batch, weight) in enumerate(zip(batches, self._weights, strict=True)):
            if self._is_tried and (self._steps_done, index, passes) == (1, 0, self._passes[0]):
                remaining = (self._schedule.iterations - step) * len(self._weights)
                replays = self._why_plain is None
                self._tuned = tuning.speed_up(passes, batch, remaining, replays, self._hosts, self)
            call = passes.replayed if self._may_replay(passes, step) else passes.plain
            is_last = index == len(self._weights) - 1
            with nullcontext() if is_last else passes.same_buffers():
                backward, added = call(batch, weight)
            self._has_replayed |= passes.replayed.is_replaying
            if passes.replayed.is_replaying and not is_last:  # the next replay overwrites them
                backward, added = graphs.copy_of((backward, added))
            learner.accumulate(backward, weight)
            batch.update(added)
            del backward
        return learner.step(step, self._hosts, self._share)

    def _may_replay(self, passes: Passes, step: int) -> bool:
        """Whether a step's passes are replayed, or count towards a capture."""
        if self._why_plain or not self._steps_done:  # the second step may change the layout
            return False
        every = self._schedule.validate_every
        before_validation = min(every - step % every, self._schedule.iterations - step)
        return passes.replayed.is_replaying or before_validation >= _STEPS_FOR_A_GRAPH

    def _with_whole_batch(self, passes: Passes, batches: list[Batch]) -> list[Batch]:
        """Add to each micro-batch, in place, what its loss needs to know of the whole batch."""
        task: Any = self._task
        previews = []
        passes.select_gradients()
        with graphs.undone(nullcontext(), self._device), torch.no_grad():
            for batch in batches:
                with passes.same_buffers(), passes.autocast():
                    previews.append(task.preview(passes.learner.name, batch))
        whole = task.of_whole_batch(previews)
        for batch in batches:
            batch.update(whole)
        return batches

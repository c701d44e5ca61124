"""The training loop: plain PyTorch, in one process or as one rank of several.

A `Task` says what is trained, a `Schedule` how long and how fast. The loop knows nothing of files, trackers or clusters: it passes
metrics, images and states to callbacks. On a CPU, a run that resumes from a state ends with the same weights as an uninterrupted one.
On a GPU no two runs do, because CUDA sums some gradients in no fixed order.
"""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from functools import partial
from typing import Any, Protocol

import numpy as np
import torch
from torch import Tensor, distributed, nn
from torch.nn.parallel import DistributedDataParallel

from pipelines.errors import VSRError
from pipelines.monitoring import Images, Metrics
from pipelines.params import Precision, Schedule
from pipelines.restoring.compiling import compiler_errors
from pipelines.training.crops import Batch
from pipelines.training.learners import Learner
from pipelines.training.state import State

_AUTOCAST: dict[Precision, torch.dtype] = {"bfloat16": torch.bfloat16, "float16": torch.float16}
_AHEAD = 4
"""Batches that are prepared during a step, each in its own thread. Degrading clips with codecs can take longer than a step."""
_VALIDATION_TIMEOUT = timedelta(days=7)
"""How long a rank waits for the others at the end of a validation."""


class Task(Protocol):
    """The networks to train, their data and their losses."""

    @property
    def learners(self) -> Sequence[Learner]:
        """The networks to train. Every step updates them in this order. The first is the result of the training: it is validated
        and its weights are saved."""
        ...

    @property
    def frozen(self) -> Mapping[str, str]:
        """The sha256 of every file of pretrained parameters that the training uses but does not change, by name."""
        ...

    @property
    def views(self) -> Sequence[Any]:
        """The items to validate on."""
        ...

    def batch(self, step: int, indices: Iterable[int], device: torch.device) -> Batch:
        """The samples `indices` of the global batch of `step`, stacked along the first axis, on `device`.

        A sample may depend only on the seed, the step and its index, so that neither the number of workers nor an interruption
        changes it. The loop prepares the batches of the next steps in other threads during the current one.
        """
        ...

    def loss(self, learner: str, batch: Batch) -> dict[str, Tensor]:
        """The loss terms of a learner by name, float32 scalars. Their mean over ranks must be the loss of the global batch.

        The networks of the other learners have no gradients during the call. A learner may add tensors to the batch for the ones
        after it: a generator leaves its restored frames for the discriminator.
        """
        ...

    def validate(self, network: nn.Module, view: Any, device: torch.device) -> Any:
        """Validate on one of `views` and return a picklable result. `network` is that of the first learner, or its moving average."""
        ...

    def summary(self, found: list[Any], step: int) -> tuple[Metrics, Images]:
        """Metrics and images after `step` steps, from the results of `validate` in the order of `views`."""
        ...


@compiler_errors()
def fit(
    task: Task,
    schedule: Schedule,
    *,
    rank: int = 0,
    world: int = 1,
    device: torch.device | str = "cpu",
    sharded: bool = False,
    resume: State | None = None,
    on_log: Callable[[int, Metrics], None] | None = None,
    on_validate: Callable[[int, Metrics, Images], None] | None = None,
    on_checkpoint: Callable[[int, State], None] | None = None,
) -> State:
    """Train the learners of `task` along `schedule`.

    Each of the `world` ranks processes an equal share of the `schedule.batch` samples of a step. With `world` > 1 the default
    process group must be initialised. Random numbers that networks draw in a step depend on the seed, the step and the rank.

    Args:
        sharded: the ranks share the states of the optimisers, which saves memory and changes no result.
        resume: the state of an earlier call with the same task and schedule.
        on_log: called on every rank after each step with the metrics of `Learner.update`. Those of all but the first learner are
            prefixed with its name and `/`. `waiting` is the share of the step's time, from 0 to 1, that the loop waited for its batch.
        on_validate: called on rank 0 before the first step and every `schedule.validate_every` steps. Pass it on all ranks or on
            none, because they share the work.
        on_checkpoint: called on every rank at the same steps as `on_validate`, except before the first. The state holds
            references to live tensors: write it before returning.

    Returns:
        The final state, equal to that of the last checkpoint; see `pipelines.training.state`. With `sharded`, only that of rank 0 is
        complete.

    Raises:
        VSRError: the ranks cannot share the batch evenly, the state belongs to another run, a loss or gradient is not finite, or this
            machine cannot compile a network.
    """
    device, indices = torch.device(device), _indices_of_rank(schedule.batch, rank, world)
    for learner in task.learners:
        learner.begin(schedule, device, sharded)
    start = _restore(task, resume) if resume is not None else 0
    validation_group = distributed.new_group(backend="gloo", timeout=_VALIDATION_TIMEOUT) if world > 1 else None

    def validate(step: int) -> None:
        if on_validate is not None:
            found = _validate(task, rank, world, device, validation_group)
            if rank == 0:
                on_validate(step, *task.summary(found, step))

    if resume is None:
        validate(0)
    state = resume
    updates = _Updates(task, schedule.precision, device, world)
    for step, batch, waited in _prefetched(task, range(start, schedule.iterations), indices, device):
        _seed(int(np.random.SeedSequence([schedule.seed % 2**64, step, rank]).generate_state(1)[0]), device)
        began = time.monotonic()
        metrics = updates.run(step, batch)
        if on_log is not None:
            on_log(step + 1, metrics | {"waiting": waited / (waited + time.monotonic() - began)})
        if (step + 1) % schedule.validate_every == 0 or step + 1 == schedule.iterations:
            validate(step + 1)
            state = _state(task, step + 1)
            if on_checkpoint is not None:
                on_checkpoint(step + 1, state)
    assert state is not None
    return state


class _Loss(nn.Module):
    """The loss of a learner as a module. `DistributedDataParallel` wraps it instead of the network, because a loss may call the
    network several times or with other parameters."""

    def __init__(self, task: Task, learner: Learner) -> None:
        super().__init__()
        self.network = learner.network
        self._loss, self._name = task.loss, learner.name

    def forward(self, batch: Batch) -> dict[str, Tensor]:
        return self._loss(self._name, batch)


class _Updates:
    """Updates all learners of a task in every step."""

    def __init__(self, task: Task, precision: Precision, device: torch.device, world: int) -> None:
        self._task, self._world = task, world
        self._losses: dict[str, nn.Module] = {}
        dtype = _AUTOCAST.get(precision)
        self._autocast = partial(torch.autocast, device.type, dtype, enabled=dtype is not None)

    def run(self, step: int, batch: Batch) -> Metrics:
        """Update every learner once; returns the metrics that `fit` logs."""
        metrics: Metrics = {}
        for learner in self._task.learners:
            for other in self._task.learners:
                other.disable_gradients()
            learner.enable_gradients(step)
            if learner.name not in self._losses or learner.unfreezes(step):
                self._losses[learner.name] = self._loss(learner)
            with self._autocast():
                terms = self._losses[learner.name](batch)
            prefix = "" if learner is self._task.learners[0] else f"{learner.name}/"
            metrics |= {prefix + name: value for name, value in learner.update(terms, step).items()}
        return metrics

    def _loss(self, learner: Learner) -> nn.Module:
        # DistributedDataParallel exchanges the gradients of those parameters that require them when it is created.
        loss = _Loss(self._task, learner)
        return DistributedDataParallel(loss, broadcast_buffers=False) if self._world > 1 else loss


def _seed(seed: int, device: torch.device) -> None:
    """`torch.manual_seed`, which formats a traceback for every kind of device that is not in use, in two milliseconds."""
    torch.default_generator.manual_seed(seed)
    if device.type == "cuda":
        torch.cuda.manual_seed_all(seed)


def _indices_of_rank(batch: int, rank: int, world: int) -> range:
    """The indices of the samples of the global batch that a rank processes."""
    if batch % world:
        raise VSRError(f"{world} workers cannot share a batch of {batch} evenly: set `batch` to a multiple of {world}.")
    share = batch // world
    return range(rank * share, (rank + 1) * share)


@torch.no_grad()
def _validate(task: Task, rank: int, world: int, device: torch.device, group: distributed.ProcessGroup | None) -> list[Any]:
    """The results of `validate` for all views, which the ranks share."""
    network = task.learners[0].final
    network.eval()
    found = [task.validate(network, view, device) for view in task.views[rank::world]]
    if group is None:
        return found
    # Ranks wait here for the slowest one. The group has its own timeout, so that all other collectives keep a short one.
    of_ranks: list[Any] = [None] * world
    distributed.all_gather_object(of_ranks, found, group=group)
    return [of_ranks[index % world][index // world] for index in range(len(task.views))]


def mean_over_ranks(value: Tensor) -> Tensor:
    """The mean of a scalar over all ranks, without a gradient."""
    mean = value.detach().clone()
    if distributed.is_available() and distributed.is_initialized():
        distributed.all_reduce(mean)
        mean /= distributed.get_world_size()
    return mean


def _state(task: Task, step: int) -> State:
    learners = {learner.name: learner.state() for learner in task.learners}
    return {"step": step, "frozen": dict(task.frozen), "learners": learners}


def _restore(task: Task, state: State) -> int:
    """Load a state into the learners; returns the number of steps done."""
    for name, sha256 in task.frozen.items():
        before = state["frozen"].get(name)
        if before is not None and before != sha256:
            raise VSRError(
                f"the file of {name} changed since the training began: its sha256 starts with {sha256[:12]} instead of {before[:12]}; "
                "put the old file back, or remove the training state to start over."
            )
    names = {learner.name for learner in task.learners}
    if set(state["learners"]) != names or set(state["frozen"]) != set(task.frozen):
        raise VSRError("the training state belongs to another network: remove it to start over.")
    for learner in task.learners:
        learner.restore(state["learners"][learner.name])
    return int(state["step"])


def _prefetched(task: Task, steps: range, indices: range, device: torch.device) -> Iterator[tuple[int, Batch, float]]:
    """The batches of `steps`, each with the seconds that the loop waited for it."""
    with ThreadPoolExecutor(_AHEAD, thread_name_prefix="batches") as pool:
        upcoming = deque(pool.submit(task.batch, step, indices, device) for step in steps[:_AHEAD])
        for step in steps:
            began = time.monotonic()
            batch = upcoming.popleft().result()
            waited = time.monotonic() - began
            if step + _AHEAD in steps:
                upcoming.append(pool.submit(task.batch, step + _AHEAD, indices, device))
            yield step, batch, waited

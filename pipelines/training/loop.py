"""The training loop: plain PyTorch, in one process or as one rank of several.

A `Task` says what is trained, a `Schedule` how long and how fast. The loop knows nothing of files,
trackers or clusters: it passes metrics, images and states to callbacks. On a CPU, a run that
resumes from a state ends with the same weights as an uninterrupted one. On a GPU no two runs do,
because CUDA sums some gradients in no fixed order.
"""

from __future__ import annotations

import random
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, nullcontext
from datetime import timedelta
from functools import partial
from itertools import chain
from typing import Any

import numpy as np
import torch
from torch import Tensor, distributed, nn
from torch.nn.parallel import DistributedDataParallel

from models import Network, checkpoints
from models.common.registry import is_foreign
from pipelines.own_code import OwnCodeError
from pipelines.params import Precision, Schedule, Training
from pipelines.restoring.compilation import compiler_errors
from pipelines.restoring.speed import tensor_float
from pipelines.support.errors import VSRError
from pipelines.support.machine.memory import is_out_of_gpu_memory
from pipelines.support.machine.uploads import gpu_module
from pipelines.training import failures, not_finite, ranks
from pipelines.training.batches.batch import Batch
from pipelines.training.batches.microbatches import Feeder, TooLarge, divide
from pipelines.training.learners import Learner, NotFinite
from pipelines.training.monitoring import Images, Metrics
from pipelines.training.optimisation.selection import Selection
from pipelines.training.state import State
from pipelines.training.task_protocol import Task
from pipelines.training.variables import OwnVariables

AUTOCAST: dict[Precision, torch.dtype] = {"bfloat16": torch.bfloat16, "float16": torch.float16}
"""The dtype of each precision that runs under autocast."""
_VALIDATION_TIMEOUT = timedelta(days=7)
"""How long a rank waits for the others at the end of a validation."""


@compiler_errors()
def fit(
    task: Task,
    schedule: Schedule,
    *,
    rank: int = 0,
    world: int = 1,
    device: torch.device | str = "cpu",
    sharded: bool = False,
    microbatch: int | None = None,
    resume: State | None = None,
    on_log: Callable[[int, Metrics], None] | None = None,
    on_validate: Callable[[int, Metrics, Images], None] | None = None,
    on_checkpoint: Callable[[int, State], None] | None = None,
    checkpoint_at: float | None = None,
    checkpoint_every: float | None = None,
) -> State:
    """Train the learners of `task` according to `schedule`.

    A `Training` with `keep: best` or `patience` is validated even without `on_validate`, see
    `pipelines.training.optimisation.selection`.

    Each of the `world` ranks processes a share of the `schedule.batch` samples of a step. With
    `world` > 1 the default process group must be initialised. Random numbers that networks draw in
    a step depend on the seed, the step, the rank and the size of the micro-batches.

    Args:
        sharded: the ranks share the states of the optimisers, which saves memory and changes no
            result.
        microbatch: the most samples in one pass of the networks; by default the rank's whole share.
            The gradients of all passes are summed, so it changes results only by rounding, unless a
            network draws random numbers or normalises over its batch.
        resume: the state of an earlier call with the same task and schedule.
        on_log: called on every rank after each step with the metrics of `Learner.update`, which
            are those of the whole batch. Those of all but the first learner are prefixed with its
            name and `/`. `waiting` is the share of the step's time, from 0 to 1, that this rank
            waited for its batch. On a GPU, `gpu_memory` is the peak memory of its tensors, in GB.
        on_validate: called on rank 0 before the first step and every `schedule.validate_every`
            steps. Pass it on all ranks or on none, because they share the work.
        on_checkpoint: called on every rank at the same steps as `on_validate`, except before the
            first. The state holds references to live tensors: write it before returning.
        checkpoint_at: a Unix time, the same on all ranks. An extra checkpoint is made after the
            first step that ends later than this.
        checkpoint_every: a time in seconds. An extra checkpoint is made after any step that ends at
            least this long after the last checkpoint.

    Returns:
        The final state, equal to that of the last checkpoint; see `pipelines.training.state`. With
        `sharded`, only that of rank 0 is complete. Its `evidence` is for `failures.find`.

    Raises:
        VSRError: there are more ranks than samples, the state belongs to another run, a loss or
            gradient is not finite, the device lacks the precision, or this machine cannot compile a
            network.
        TooLarge: a micro-batch does not fit into the memory of the GPU.
    """
    device = torch.device(device)
    parts = divide(schedule.batch, rank, world, microbatch)
    for learner in task.learners:
        learner.begin(schedule, device, sharded)
    recipe = schedule if isinstance(schedule, Training) and schedule.selects else None
    by_metric = getattr(task, "by_metric", None)
    selection = Selection(
        task.learners[0].final,
        bool(recipe and recipe.keep == "best"),
        recipe.patience if recipe else None,
        by_metric.name if by_metric else "psnr",
        by_metric.higher_is_better if by_metric else True,
    )
    losses = getattr(task, "own_losses", {})
    variables = OwnVariables(task.learners, losses, device, world > 1 or len(parts) > 1, rank == 0)
    start = 0
    if resume is not None:
        start = _restore(task, selection, resume)
        variables.restore(resume.get("variables"))
    validation_group = None
    if world > 1:
        all_ranks = distributed.new_group(backend="gloo", timeout=_VALIDATION_TIMEOUT)
        assert isinstance(all_ranks, distributed.ProcessGroup)  # only a non-member gets none
        validation_group = all_ranks

    validates = on_validate is not None or recipe is not None

    def summary(step: int, network: nn.Module = task.learners[0].final) -> tuple[Metrics, Images]:
        with variables.validating(task.learners[0]):
            results = _validate(task, network, rank, world, device, validation_group)
        # The other ranks need the summary only to select weights and stop as rank 0 does.
        return task.summary(results, step) if rank == 0 or recipe else ({}, {})

    def validate(step: int) -> Metrics:
        if isinstance(schedule, Training):
            variables.save_attributes(task.learners[0], schedule, validation_group)
        if not validates:
            return {}
        metrics, images = summary(step)
        if "psnr" in metrics:
            selection.add(step, metrics)
        if on_validate is not None and rank == 0:
            on_validate(step, metrics, images)
        return metrics

    def finish(steps: int, last: Metrics) -> failures.Evidence:
        selection.finish(lambda: summary(schedule.iterations)[0])
        unaveraged: Metrics = {}
        if validates and failures.average_may_lag(schedule, steps):
            unaveraged = summary(steps, task.learners[0].network)[0]
        # A schedule cannot move within one step, and may not have been due before an early stop.
        judged = task.learners if 1 < steps == schedule.iterations else []
        unmoved = [learner.name for learner in judged if learner.rate_stood_still]
        return {"last": last, "unaveraged": unaveraged, "unmoved": unmoved}

    state = resume
    saved = time.time()
    updates = _Updates(task, schedule, device, world, [len(part) for part in parts], variables)
    steps = range(start, start if selection.exhausted else schedule.iterations)
    with ExitStack() as stack:
        if processes := getattr(task, "processes", None):
            stack.enter_context(processes)  # they are forked, so before the feeder's threads start
        stack.enter_context(tensor_float(schedule.precision, device))
        if resume is None:
            validate(0)
        feeder = stack.enter_context(
            Feeder(lambda step, part: task.batch(step, part, device), steps, parts, device)
        )
        for step in steps:
            seeds = np.random.SeedSequence([schedule.seed % 2**64, step, rank])
            _seed(int(seeds.generate_state(1)[0]), device)
            began = time.monotonic()
            metrics = updates.run(step, feeder.next_step())
            if on_log is not None:
                on_log(
                    step + 1,
                    metrics
                    | {"waiting": feeder.waited / (time.monotonic() - began)}
                    | _memory(device),
                )
            regular = (step + 1) % schedule.validate_every == 0 or step + 1 == schedule.iterations
            # A longer training would neither validate here out of turn, nor choose its weights yet.
            unfinished: State | None = selection.state()
            validated = validate(step + 1) if regular else {}
            if (step + 1) % schedule.validate_every == 0:
                unfinished = None if selection.exhausted else selection.state()
            is_last = selection.exhausted or step + 1 == schedule.iterations
            ending: State = {}
            if is_last:
                ending = {"evidence": finish(step + 1, validated), "unfinished": unfinished}
            if due := checkpoint_at is not None and _has_passed(checkpoint_at, validation_group):
                checkpoint_at = None
            if checkpoint_every is not None:
                due |= _has_passed(saved + checkpoint_every, validation_group)
            if regular or due:
                state = _state(task, selection, step + 1) | ending
                if changed := variables.state():
                    state["variables"] = changed
                if on_checkpoint is not None:
                    on_checkpoint(step + 1, state)
                saved = time.time()
            if selection.exhausted:
                break
    assert state is not None
    return state


class _Loss(nn.Module):
    """A learner's loss as a module, for `DistributedDataParallel` to wrap.

    The network itself is not wrapped, because a loss may call it several times or with other
    parameters.
    """

    def __init__(self, task: Task, learner: Learner) -> None:
        super().__init__()
        self.network = learner.network
        self._loss, self._name = task.loss, learner.name

    def forward(self, batch: Batch) -> dict[str, Tensor]:
        return self._loss(self._name, batch)


class _Updates:
    """Updates all learners of a task in every step.

    Args:
        sizes: the number of samples in each micro-batch of this rank.
        variables: those of the task's foreign code.
    """

    def __init__(
        self,
        task: Task,
        schedule: Schedule,
        device: torch.device,
        world: int,
        sizes: Sequence[int],
        variables: OwnVariables,
    ) -> None:
        self._variables = variables
        self._task = task
        self._world = world
        self._schedule = schedule
        self._device = device
        self._share = sum(sizes) / schedule.batch
        self._largest = max(sizes)
        # Losses are means over a micro-batch, and DistributedDataParallel averages the gradients of
        # the ranks.
        self._weights = [size * world / schedule.batch for size in sizes]
        self._losses: dict[str, nn.Module] = {}
        dtype = AUTOCAST.get(schedule.precision)
        self._autocast = partial(torch.autocast, device.type, dtype, enabled=dtype is not None)

    def run(self, step: int, batches: Iterable[Batch]) -> Metrics:
        """Update every learner once on a step's micro-batches; return the metrics to log.

        Raises:
            TooLarge: the GPU ran out of memory.
            VSRError: a loss or its gradient is not finite.
        """
        if begin_step := getattr(self._task, "begin_step", None):
            begin_step(step)
        learners = self._task.learners
        metrics: Metrics = {}
        try:
            # Later learners need the micro-batches again, with the tensors that earlier ones added.
            batches = list(batches) if len(learners) > 1 else batches
            for learner in learners:
                prefix = "" if learner is learners[0] else f"{learner.name}/"
                metrics |= {
                    prefix + name: value
                    for name, value in self._update(learner, step, iter(batches)).items()
                }
        except NotFinite as error:
            search = not_finite.Search(
                self._task, learner, self._schedule, self._device, self._autocast
            )
            raise VSRError(search.explain(error, step)) from None
        except (RuntimeError, OwnCodeError) as error:
            if is_out_of_gpu_memory(error):
                raise TooLarge(self._largest) from error
            raise
        return metrics

    def _update(self, learner: Learner, step: int, batches: Iterator[Batch]) -> Metrics:
        """Backpropagate all micro-batches of a step for one learner, and update its weights."""
        for other in self._task.learners:
            other.disable_gradients()
        learner.enable_gradients(step)
        is_divided = self._world > 1 or len(self._weights) > 1
        if is_divided and getattr(self._task, "needs_whole_batch", False):
            batches = iter(self._with_whole_batch(learner, list(batches)))
        if learner.name not in self._losses or learner.unfreezes(step):
            first = next(batches)
            self._losses[learner.name] = self._loss(learner, first)
            batches = chain([first], batches)
            del first  # its memory is free after its pass
        loss = self._losses[learner.name]
        *earlier, last = self._weights
        for weight in earlier:
            # Ranks exchange gradients once, after their last micro-batch, so they may have
            # different numbers of them.
            with (
                loss.no_sync() if isinstance(loss, DistributedDataParallel) else nullcontext(),
                self._same_buffers(),
            ):
                learner.accumulate(self._terms(loss, next(batches)), weight)
        average = self._world > 1 and not isinstance(loss, DistributedDataParallel)
        return learner.update(self._terms(loss, next(batches)), step, last, average, self._share)

    def _with_whole_batch(self, learner: Learner, batches: list[Batch]) -> list[Batch]:
        """Add to each micro-batch, in place, what its loss needs to know of the whole batch."""
        task: Any = self._task
        previews = []
        with self._same_draws(), torch.no_grad():
            for batch in batches:
                with self._same_buffers(), self._autocast():
                    previews.append(task.preview(learner.name, batch))
        whole = task.of_whole_batch(previews)
        for batch in batches:
            batch.update(whole)
        return batches

    def _terms(self, loss: nn.Module, batch: Batch) -> dict[str, Tensor]:
        with self._autocast():
            return loss(batch)

    @contextmanager
    def _same_buffers(self) -> Iterator[None]:
        """Restore the buffers of all networks, and the variables of foreign code, after the block.

        A spectral norm refines its estimate in every pass, and each micro-batch must see the same
        estimate as the whole batch would.
        """
        saved = []
        for learner in self._task.learners:
            saved += [(buffer, buffer.clone()) for buffer in learner.network.buffers()]
        with self._variables.unchanged():
            yield
        for buffer, value in saved:
            buffer.copy_(value)

    @contextmanager
    def _same_draws(self) -> Iterator[None]:
        """Restore the global random generators after the block, which makes an extra pass."""
        python, numpy = random.getstate(), np.random.get_state()
        with torch.random.fork_rng([self._device] if self._device.type == "cuda" else []):
            yield
        random.setstate(python)
        np.random.set_state(numpy)

    def _has_unused_parameters(self, loss: _Loss, batch: Batch) -> bool:
        """Whether a trained parameter gets no gradient on some rank, found by an extra pass.

        For example, a recurrent network uses no flow in a clip of one frame.
        """
        loss.zero_grad()
        with self._same_draws(), self._same_buffers():
            torch.stack(list(self._terms(loss, batch).values())).sum().backward()
        unused = [each for each in loss.parameters() if each.requires_grad and each.grad is None]
        loss.zero_grad()
        count = torch.tensor(len(unused), device=self._device)
        distributed.all_reduce(count)
        return bool(count)

    def _loss(self, learner: Learner, batch: Batch) -> nn.Module:
        """Return a module that computes a learner's loss, set up for the number of ranks.

        With several ranks, it is wrapped in `DistributedDataParallel`, unless it leaves parameters
        unused on the micro-batch `batch`. A user's network is never wrapped, see `ranks.py`. A
        network that is not wrapped only gets the weights of rank 0 here.
        """
        # DistributedDataParallel exchanges the gradients of those parameters that require them when
        # it is created. So `_update` calls this again whenever a group is unfrozen.
        loss = _Loss(self._task, learner)
        if self._world == 1:
            return loss
        if is_foreign(learner.network) or self._has_unused_parameters(loss, batch):
            for network in dict.fromkeys([learner.network, learner.final]):
                ranks.broadcast(network.parameters())
            return loss
        return DistributedDataParallel(loss, broadcast_buffers=False, gradient_as_bucket_view=True)


def _memory(device: torch.device) -> Metrics:
    gpu = gpu_module(device)
    return {} if gpu is None else {"gpu_memory": gpu.max_memory_allocated(device) / 1e9}


def _has_passed(moment: float, group: distributed.ProcessGroup | None) -> bool:
    """Return whether the Unix time `moment` has passed on any rank, so that all ranks agree."""
    passed = torch.tensor([int(time.time() >= moment)])
    if group is not None:
        distributed.all_reduce(passed, group=group)
    return bool(passed)


def _seed(seed: int, device: torch.device) -> None:
    """Seed the global generators of Python, NumPy and PyTorch, from which networks may draw.

    `torch.manual_seed` would take two milliseconds, because it formats a traceback for every kind
    of device that is not in use.
    """
    random.seed(seed)
    np.random.seed(seed)
    torch.default_generator.manual_seed(seed)
    if device.type == "cuda":
        torch.cuda.manual_seed_all(seed)


@torch.no_grad()
def _validate(
    task: Task,
    network: nn.Module,
    rank: int,
    world: int,
    device: torch.device,
    group: distributed.ProcessGroup | None,
) -> list[object]:
    """Validate on all views, divided among the ranks; return all results in the views' order."""
    if world > 1:  # each rank has its own statistics, and those of rank 0 are saved
        ranks.broadcast(ranks.saved_buffers(network))
    network = task.learners[0].to_validate(network)
    results = [task.validate(network, view, device) for view in task.views[rank::world]]
    if group is None:
        return results
    # Ranks wait here for the slowest one. The group has its own timeout, so that all other
    # collectives keep a short one.
    results_by_rank: list[Any] = [None] * world
    distributed.all_gather_object(results_by_rank, results, group=group)
    return [results_by_rank[index % world][index // world] for index in range(len(task.views))]


def mean_over_ranks(value: Tensor) -> Tensor:
    """Return the mean of a scalar over all ranks, without a gradient."""
    mean = value.detach().clone()
    if distributed.is_available() and distributed.is_initialized():
        distributed.all_reduce(mean)
        mean /= distributed.get_world_size()
    return mean


def _state(task: Task, selection: Selection, step: int) -> State:
    learners = {learner.name: learner.state() for learner in task.learners}
    state = {
        "step": step,
        "frozen": dict(task.frozen),
        "learners": learners,
        "selection": selection.state(),
    }
    network = task.learners[0].network
    # Only networks made by `models.create` have `options`.
    if isinstance(network, Network) and hasattr(network, "options"):
        state[checkpoints.METADATA] = checkpoints.identify(network)
    return state


def _restore(task: Task, selection: Selection, state: State) -> int:
    """Load a saved state into the learners and the selection; return the number of steps done."""
    for name, sha256 in task.frozen.items():
        saved_sha256 = state["frozen"].get(name)
        if saved_sha256 is not None and saved_sha256 != sha256:
            raise VSRError(
                f"the file of {name} changed since the training began: its sha256 starts with "
                f"{sha256[:12]} instead of {saved_sha256[:12]}; put the old file back, or remove "
                "the training state to start over."
            )
    names = {learner.name for learner in task.learners}
    if set(state["learners"]) != names or set(state["frozen"]) != set(task.frozen):
        raise VSRError("the training state belongs to another network: remove it to start over.")
    for learner in task.learners:
        learner.restore(state["learners"][learner.name])
    if "selection" in state:
        selection.restore(state["selection"])
    return int(state["step"])

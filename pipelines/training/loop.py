"""The training loop: plain PyTorch, in one process or as one rank of several.

A `Task` says what is trained, a `BaseTraining` how long and how fast. The loop knows nothing of files,
trackers or clusters: it passes metrics, images and states to callbacks. On a CPU, a run that
resumes from a state ends with the same weights as an uninterrupted one. On a GPU no two runs do,
because CUDA sums some gradients in no fixed order.
"""

from __future__ import annotations

import random
import time
from collections.abc import Callable
from contextlib import ExitStack
from datetime import timedelta
from typing import Any

import numpy as np
import torch
from torch import Tensor, distributed, nn

from models import Network, checkpoints
from pipelines.params import BaseTraining, Training
from pipelines.restoring.compilation import compiler_errors
from pipelines.restoring.speed import tensor_float
from pipelines.support.errors import VSRError
from pipelines.support.machine.uploads import gpu_module
from pipelines.training import failures, ranks
from pipelines.training.batches.microbatches import Feeder, divide
from pipelines.training.monitoring import Images, Metrics
from pipelines.training.neighbours import Neighbours, Score
from pipelines.training.optimisation.selection import Selection
from pipelines.training.state import State
from pipelines.training.steps.log import StepLog
from pipelines.training.steps.updates import Updates
from pipelines.training.task_protocol import Task
from pipelines.training.variables import OwnVariables

_VALIDATION_TIMEOUT = timedelta(days=7)
"""How long a rank waits for the others at the end of a validation."""


@compiler_errors()
def fit(
    task: Task,
    schedule: BaseTraining,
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
        on_log: called on every rank for each step with the metrics of `Learner.step`, which are
            those of the whole batch. Those of all but the first learner are prefixed with its name
            and `/`. `waiting` is the share of the step's time, from 0 to 1, that this rank waited
            for its batch. On a GPU the calls come together, every few seconds and before each
            validation or checkpoint. `seconds` is then the mean time of these steps, and
            `gpu_memory` the peak memory of the tensors, in GB.
        on_validate: called on rank 0 before the first step and every `schedule.validate_every`
            steps. Pass it on all ranks or on none, because they share the work. The first
            call also has the gain from neighbouring frames. That of the kept weights is in the
            final state's `evidence`.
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
        BatchTooLarge: a micro-batch does not fit into the memory of the GPU.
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
    hosts = None  # the ranks' group on the CPU, which never waits for a GPU
    if world > 1:
        all_ranks = distributed.new_group(backend="gloo", timeout=_VALIDATION_TIMEOUT)
        assert isinstance(all_ranks, distributed.ProcessGroup)  # only a non-member gets none
        hosts = all_ranks

    validates = on_validate is not None or recipe is not None
    neighbours = Neighbours.of(task) if on_validate is not None else None

    def on_all_views(score: Score, network: nn.Module = task.learners[0].final) -> list[object]:
        with variables.validating(task.learners[0]):
            return _validate(task, score, network, rank, world, device, hosts)

    def summary(step: int, network: nn.Module = task.learners[0].final) -> tuple[Metrics, Images]:
        results = on_all_views(task.validate, network)
        # The other ranks need the summary only to select weights and stop as rank 0 does.
        return task.summary(results, step) if rank == 0 or recipe else ({}, {})

    def validate(step: int) -> Metrics:
        if isinstance(schedule, Training):
            variables.save_attributes(task.learners[0], schedule, hosts)
        if not validates:
            return {}
        metrics, images = summary(step)
        if "psnr" in metrics:
            selection.add(step, metrics)
        if neighbours and step == 0:
            metrics |= neighbours.measure(on_all_views)
        if on_validate is not None and rank == 0:
            on_validate(step, metrics, images)
        return metrics

    def finish(steps: int, last: Metrics) -> failures.Evidence:
        selection.finish(lambda: summary(schedule.iterations)[0])
        unaveraged: Metrics = {}
        if validates and failures.average_may_lag(schedule, steps):
            unaveraged = summary(steps, task.learners[0].network)[0]
        kept: Metrics = {}
        if neighbours:
            with selection.holding_kept():
                kept = neighbours.measure(on_all_views)
        # A schedule cannot move within one step, and may not have been due before an early stop.
        judged = task.learners if 1 < steps == schedule.iterations else []
        unmoved = [learner.name for learner in judged if learner.rate_stood_still]
        return {"last": last, "unaveraged": unaveraged, "unmoved": unmoved, "kept": kept}

    state = resume
    saved = time.time()
    updates = Updates(task, schedule, device, [*map(len, parts)], variables, hosts)
    log = StepLog(updates, device, on_log)
    steps = range(start, start if selection.exhausted else schedule.iterations)
    with ExitStack() as stack:
        if processes := getattr(task, "processes", None):
            stack.enter_context(processes)  # they are forked, so before the feeder's threads start
        stack.enter_context(tensor_float(schedule.precision, device))
        stack.enter_context(updates)
        if resume is None:
            validate(0)
        feeder = stack.enter_context(
            Feeder(lambda step, part: task.batch(step, part, device), steps, parts, device)
        )
        for step in steps:
            seeds = np.random.SeedSequence([schedule.seed % 2**64, step, rank])
            _seed(int(seeds.generate_state(1)[0]), device)
            log.begin_step()
            updates.run(step, feeder.next_step())
            log.end_step(feeder.waited)
            regular = (step + 1) % schedule.validate_every == 0 or step + 1 == schedule.iterations
            is_on_host = gpu_module(device) is None
            if regular or is_on_host or _has_passed(log.next_reading, hosts):
                log.flush()
            if regular:
                updates.release()
            # A longer training would neither validate here out of turn, nor choose its weights yet.
            unfinished: State | None = selection.state()
            validated = validate(step + 1) if regular else {}
            if (step + 1) % schedule.validate_every == 0:
                unfinished = None if selection.exhausted else selection.state()
            is_last = selection.exhausted or step + 1 == schedule.iterations
            ending: State = {}
            if is_last:
                ending = {"evidence": finish(step + 1, validated), "unfinished": unfinished}
                if way := updates.describe():
                    ending["steps_ran"] = way
            if due := checkpoint_at is not None and _has_passed(checkpoint_at, hosts):
                checkpoint_at = None
            if checkpoint_every is not None:
                due |= _has_passed(saved + checkpoint_every, hosts)
            if regular or due:
                log.flush()  # it raises if a loss was not finite, which must not be saved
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


def _has_passed(moment: float, group: distributed.ProcessGroup | None) -> bool:
    """Return whether the Unix time `moment` has passed on any rank, so that all ranks agree."""
    return ranks.largest(time.time() - moment, group) >= 0


def _seed(seed: int, device: torch.device) -> None:
    """Seed the global generators of Python, NumPy and PyTorch, from which networks may draw.

    `torch.manual_seed` would take two milliseconds, because it formats a traceback for every kind
    of device that is not in use.
    """
    random.seed(seed)
    np.random.seed(seed)
    torch.default_generator.manual_seed(seed)
    if gpu := gpu_module(device):
        gpu.manual_seed_all(seed)


@torch.no_grad()
def _validate(
    task: Task,
    score: Score,
    network: nn.Module,
    rank: int,
    world: int,
    device: torch.device,
    group: distributed.ProcessGroup | None,
) -> list[object]:
    """Score a network on all views, divided among the ranks; return all results in the views' order."""
    if world > 1:  # each rank has its own statistics, and those of rank 0 are saved
        ranks.broadcast(ranks.saved_buffers(network))
    network = task.learners[0].to_validate(network)
    results = [score(network, view, device) for view in task.views[rank::world]]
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

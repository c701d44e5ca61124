"""Training on Ray Train with any number of workers, resumed from the last checkpoint.

A run is identified by its name: a call with the same name resumes it. If a worker dies, the
training is restarted a few times, with fewer workers if a node is lost, and with more again once
they fit. If a GPU runs out of memory, it is restarted with micro-batches of half the size. The
batch size stays the same. An error that the user can fix ends the training at once and is raised on
the driver.

Checkpoints are files in the run's folder and not Ray's own checkpoints: Ray registers those seconds
later, and a run that is killed in between would lose them.
"""

from __future__ import annotations

import logging
import math
import os
import threading
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import nullcontext
from dataclasses import replace
from functools import cache, partial
from pathlib import Path
from typing import Any, TypedDict, cast

import ray
import ray.train.torch
import torch
from ray.exceptions import OutOfMemoryError, RayActorError
from ray.train import FailureConfig, RunConfig, ScalingConfig, TrainingFailedError
from ray.train.torch import TorchTrainer
from torch.nn.modules.batchnorm import _BatchNorm

from models.checkpoints import FROZEN
from pipelines.params import BaseTraining, Training
from pipelines.runtime import ledger, shortcuts
from pipelines.runtime.ray import devices_used, gpus, worker_calls
from pipelines.runtime.ray.checkpoint_copies import copying
from pipelines.runtime.ray.driver import Driver
from pipelines.runtime.ray.failures import (
    Failures,
    MoreWorkersFit,
    TrialStop,
    find_dead_nodes,
    is_start_timeout,
    last_line,
    remove_reservations,
    worker_error,
)
from pipelines.runtime.ray.outbox import Outbox
from pipelines.runtime.ray.sizing import Workers, workers_for
from pipelines.runtime.ray.stalls import StallWatch
from pipelines.runtime.ray.training_log import DriverTracker, append_line, tail_log
from pipelines.runtime.resources import cores, device_here, may_use_gpu
from pipelines.runtime.shortcuts.fork_server import TRAINING_MODULES, preload
from pipelines.runtime.shortcuts.rendezvous import LoopbackConfig
from pipelines.support import settings
from pipelines.support.console import status
from pipelines.support.machine import numerics
from pipelines.support.machine.cpu import keep_freed_memory
from pipelines.training.batches.microbatches import BatchTooLarge
from pipelines.training.failures import margins
from pipelines.training.loop import fit
from pipelines.training.monitoring import Images, Metrics, system
from pipelines.training.monitoring.reporter import Tracker, TrainingLog
from pipelines.training.state import Checkpoints, State, is_damaged, newest
from pipelines.training.task_protocol import Task
from pipelines.training.validation import split_of

log = logging.getLogger(__name__)

CHECKPOINT = "last.pt"
FINAL = "final.pt"
_LOG = "progress.log"
UNSENT = "unsent"
"""The subfolder of a run for data that the tracker has not accepted yet; see `outbox.py`."""


class _Config(TypedDict):
    """The configuration that is sent to every training worker.

    With `grows`, the training requests the GPUs that it still lacks, to restart with more workers.
    """

    driver: Driver
    build: Callable[[], Task]
    schedule: BaseTraining
    tracker: Tracker | None
    workers: Workers
    microbatch: int | None
    checkpoint_at: int | None
    checkpoint_every: int
    stall_seconds: int
    grows: bool
    log: Path
    wants_status: bool
    ledger: Path | None
    checkpoint: Path


def _check_gpu() -> None:
    """Check that PyTorch can use a GPU of the cluster.

    Otherwise the workers would fail repeatedly while Ray connects them.

    Raises:
        VSRError: see `device_here`.
    """
    check = ray.remote(num_cpus=0, num_gpus=1, max_calls=1)(device_here)
    worker_calls.wait_for(check.remote(), "a free GPU")


def run(
    build: Callable[[], Task],
    schedule: BaseTraining,
    *,
    name: str,
    storage: Path,
    workers: Workers | None = None,
    parameters: int | None = None,
    tracker: Tracker | None = None,
    say: Callable[[str], None] = print,
    copies: bool = True,
) -> Path:
    """Train to the end of `schedule`, resuming an earlier call with the same `name`.

    Requires a connection to Ray, unless `VSR_IN_PROCESS` is set.

    Args:
        build: creates the task in each worker; must be picklable.
        name: identity of the run, a hash of everything that its result depends on.
        storage: folder for the runs; only the driver's node has to see it.
        workers: by default those of `sizing.workers_for`.
        parameters: how many the task's networks have; if known, small ones may share a GPU.
        tracker: receives metrics and images; if it does not answer, they stay in the folder
            `UNSENT` of the run.
        say: receives the progress lines, in this process.
        copies: whether to copy checkpoints to `VSR_CHECKPOINTS`, and to resume from there.

    Returns:
        The file with the final state, see `pipelines.training.state`.

    Raises:
        VSRError: raised by a worker, the workers died several times without a new checkpoint, or
            the training needs GPUs and gets none.
    """
    folder = storage.resolve() / name
    checkpoint, final = folder / CHECKPOINT, folder / FINAL
    if final.is_file():
        if not any(map(_is_damaged, (final, *folder.glob(FROZEN)))):
            return final
        os.replace(final, checkpoint)  # resuming repairs either file
    folder.mkdir(parents=True, exist_ok=True)
    microbatch = settings.TRAIN_MICROBATCH.get()
    if here := settings.IN_PROCESS.get():
        workers = Workers(1, settings.TRAIN_CPUS.get() or cores(), may_use_gpu())
    else:
        workers = workers or workers_for(schedule, parameters)
        _prepare_cluster(workers)
    devices_used.note(folder, "cuda" if workers.gpu else "cpu")
    config: _Config = {
        "driver": Driver("", storage, ()) if here else Driver.this(),
        "build": build,
        "schedule": schedule,
        "tracker": tracker,
        "workers": workers,
        "microbatch": microbatch,
        "checkpoint_at": settings.CHECKPOINT_AT.get(),
        "checkpoint_every": settings.CHECKPOINT_SECONDS.get(),
        "stall_seconds": settings.STALL_SECONDS.get(),
        "grows": workers.gpu and bool(gpus.wanted()) and not here,
        "log": folder / _LOG,
        "wants_status": status.is_wanted,
        "ledger": ledger.own_file(),
        "checkpoint": checkpoint,
    }
    with tail_log(folder / _LOG, say), copying(checkpoint, say) if copies else nullcontext():
        if here:
            _train(config, 0, 1, "cuda" if workers.gpu else "cpu")
        else:
            _train_on_cluster(config, name, storage, say)
    os.replace(checkpoint, final)
    return final


def _is_damaged(path: Path) -> bool:
    with path.open("rb") as file:
        return is_damaged(file)


def _prepare_cluster(workers: Workers) -> None:
    if workers.gpu and workers.share == 1:  # only this machine's GPUs are shared, if they work
        _check_gpu()
    preload(TRAINING_MODULES)  # once for all workers and attempts
    # Each timeout is reported, and followed by an attempt with the nodes that are then alive.
    os.environ.setdefault("RAY_TRAIN_WORKER_GROUP_START_TIMEOUT_S", "60")
    if len(ray.nodes()) == 1:  # without other nodes, nothing could continue after a preemption
        os.environ.setdefault("RAY_TRAIN_ENABLE_PREEMPTION_WATCHER", "0")
    # Ray would notice the end of a training only every two seconds.
    os.environ.setdefault("RAY_TRAIN_HEALTH_CHECK_INTERVAL_S", "0.5")


def _train_on_cluster(
    config: _Config, name: str, storage: Path, say: Callable[[str], None]
) -> None:
    """Run the training on Ray Train until it has finished, restarting it whenever it stops.

    A restart resumes from the last checkpoint, possibly with another number of workers or smaller
    micro-batches. `Failures` raises a `VSRError` once further attempts would not help.
    """
    workers = config["workers"]
    schedule = config["schedule"]
    running = (
        workers.remaining(schedule.batch)
        if config["grows"] and workers.room() < workers.count
        else workers
    )
    failures = Failures(name, config["checkpoint"])
    while (failure := _attempt(config, running, name, storage)) is not None:
        remove_reservations()
        if isinstance(failure, TrialStop):
            continue
        if is_start_timeout(failure):
            say(
                f"waiting for {'GPUs' if workers.gpu else 'cores'} for {running.count} "
                f"worker{'s' * (running.count > 1)}; `ray status` shows what is in use"
            )
            running = workers.remaining(schedule.batch)
            if workers.gpu or config["checkpoint"].exists():  # it grows again at a checkpoint
                running = replace(running, count=workers.obtainable(schedule.batch))
            continue
        if isinstance(failure, BatchTooLarge):
            # All workers restart, because the others may be in the middle of an exchange.
            config["microbatch"] = half = math.ceil(failure.samples / 2)
            say(
                f"the GPU ran out of memory with {failure.samples} samples at a time: resuming "
                f"with {half}; the batch stays the same"
            )
            continue
        stopped = running
        if isinstance(failure, MoreWorkersFit):
            running = replace(workers, count=failure.args[0]).remaining(schedule.batch)
            say(f"more workers fit: {_resuming(stopped, running)}")
            continue
        failures.add(failure)
        find_dead_nodes()
        if workers.gpu:
            gpus.wait_for(1)
        running = stopped.remaining(schedule.batch)  # any other GPUs may be busy for days
        say(f"a training worker failed ({last_line(failure)}): {_resuming(stopped, running)}")


def _resuming(stopped: Workers, running: Workers) -> str:
    """Say that a training resumes, and with how many workers if their number changes."""
    words = "resuming from the last checkpoint"
    if running.count == stopped.count:
        return words
    return f"{words} with {running.count} instead of {stopped.count} workers"


def _attempt(config: _Config, workers: Workers, name: str, storage: Path) -> Exception | None:
    """Run the training once; return None if it finished, else the error that calls for a retry.

    Raises:
        VSRError: raised by a worker.
    """
    try:
        _fit(
            train_loop_config=config,
            torch_config=LoopbackConfig(),
            scaling_config=ScalingConfig(
                num_workers=workers.count,
                use_gpu=workers.gpu,
                resources_per_worker=workers.resources,
            ),
            # Retried by `run` and not by Ray, which would also retry errors that only the user can
            # fix, and would wait for as many workers as before a node was drained.
            run_config=RunConfig(
                name=name,
                storage_path=str(storage.resolve()),
                failure_config=_no_retries(),
            ),
        )
    except TrainingFailedError as error:
        log.debug("the training's workers failed:\n%s", error)
        return worker_error(error)
    except (RayActorError, OutOfMemoryError) as error:  # the controller of Ray Train died
        return error
    return None


def _no_retries() -> FailureConfig:
    # Older releases of Ray have no limit of their own for preemptions.
    limits = ("max_failures", "max_preemption_failures", "controller_failure_limit")
    known: dict[str, Any] = {name: 0 for name in limits if hasattr(FailureConfig, name)}
    return FailureConfig(**known)


def _fit(**options: Any) -> None:
    """Run `TorchTrainer(_work, **options).fit()` without Ray Train's Ctrl-C handler.

    That handler would outlive the training, and treat an interrupted one as finished. Ray installs
    it only in the main thread. Without it, Ctrl-C raises KeyboardInterrupt as usual, and the
    workers end with the connection to Ray.
    """
    if shortcuts.enabled("ray"):
        from pipelines.runtime.shortcuts.ray_train import LeanTrainer

        LeanTrainer(_work, **options).fit()
        return
    outcome: Future[object] = Future()

    def work() -> None:
        try:
            outcome.set_result(TorchTrainer(_work, **options).fit())
        except BaseException as error:
            outcome.set_exception(error)

    threading.Thread(target=work, daemon=True).start()
    outcome.result()


def _work(loop_config: dict[str, object]) -> None:
    """The function of each Ray Train worker."""
    config = cast(_Config, loop_config)
    config["driver"].join()
    status.is_wanted = config["wants_status"]
    context = ray.train.get_context()
    device = ray.train.torch.get_device() if config["workers"].gpu else "cpu"
    _train(config, context.get_world_rank(), context.get_world_size(), device)


def _train(config: _Config, rank: int, world: int, device: torch.device | str) -> None:
    """Train as one of `world` ranks, and say where this one stands if its steps stop."""
    say = partial(config["driver"].call, partial(append_line, config["log"]))
    watch = StallWatch(rank, world, config["stall_seconds"], say)
    with watch.watching():
        _run_loop(config, rank, world, device, watch)


def _run_loop(
    config: _Config, rank: int, world: int, device: torch.device | str, watch: StallWatch
) -> None:
    """Run the training loop as one of `world` ranks, resuming from the newest checkpoint."""
    workers = config["workers"]
    driver = config["driver"]
    schedule = config["schedule"]
    fixed_shapes = not (isinstance(schedule, Training) and schedule.scales)
    numerics.configure_training(workers.cpus, schedule.precision, fixed_shapes)
    keep_freed_memory()
    system.load()  # starts the first interval
    checkpoint = config["checkpoint"]
    append = partial(append_line, config["log"])
    say = partial(driver.call, append)
    outbox = (
        Outbox(config["tracker"], checkpoint.with_name(UNSENT), append)
        if config["tracker"]
        else None
    )
    task = config["build"]()
    watch.processes = getattr(task, "processes", None)
    progress = TrainingLog(
        schedule.iterations,
        say,
        DriverTracker(driver, outbox) if outbox else None,
        schedule.batch,
        split_of(task.views, schedule),
        world,
        margins(schedule).collapse,
    )

    stopwatch = ledger.Stopwatch()

    @cache  # once, after the first step has put the networks into their training mode
    def note_normalised() -> None:
        samples = _normalised_together(task, schedule.batch, world, config["microbatch"])
        if samples < schedule.batch:
            driver.call(devices_used.note_normalised, checkpoint.parent, samples)

    def log_step(step: int, metrics: Metrics) -> None:
        watch.note_step()
        if rank == 0:
            note_normalised()
            stopwatch.step(metrics.get("seconds"))
            progress.log(step, metrics)

    def validated(step: int, metrics: Metrics, images: Images) -> None:
        progress.validated(step, metrics, images)
        stopwatch.validation()

    frozen = partial(task.learners[0].frozen_weights, schedule.iterations)
    checkpoints = Checkpoints(checkpoint, frozen)
    state = newest(checkpoint, say if rank == 0 else _ignore, frozen())
    # A trial on a cluster stops once at a checkpoint, to show that the training can resume.
    stops = bool(config["ledger"] and driver.node and state is None)

    def save_checkpoint(step: int, state: State) -> None:
        checkpoints.save(state)
        if stops:
            raise TrialStop
        may_grow = world < workers.count and step < schedule.iterations
        if may_grow and (count := workers.obtainable(schedule.batch, world, reserved())) > world:
            raise MoreWorkersFit(count)

    if workers.gpu and rank == 0:
        say(f"training on {world} x {torch.cuda.get_device_name()}")
    if state is not None and rank == 0:
        say(f"resuming at step {state['step']}/{schedule.iterations}")
    # Reserved here, because the driver's reservations could take the GPUs meant for these workers.
    lacking_gpus = workers.count - world if config["grows"] and rank == 0 else 0
    checkpoint_at = 0 if stops else config["checkpoint_at"]
    with gpus.reserve_gpus(lacking_gpus, workers.cpus) as reserved:
        fit(
            task,
            schedule,
            rank=rank,
            world=world,
            device=device,
            sharded=workers.sharded and world > 1,
            microbatch=config["microbatch"],
            resume=state,
            on_log=log_step,
            on_validate=validated,
            on_checkpoint=save_checkpoint if rank == 0 else None,
            checkpoint_at=checkpoint_at,
            checkpoint_every=config["checkpoint_every"],
        )
    if rank == 0:
        checkpoints.save_frozen()  # a training that resumes at its end writes no checkpoint
    if config["ledger"] and rank == 0:
        devices = world if workers.gpu else world * workers.cpus
        driver.call(ledger.add, config["ledger"], stopwatch.work(devices, workers.gpu))


def _normalised_together(task: Task, batch: int, world: int, microbatch: int | None) -> int:
    """How many samples of a batch the task's batch normalisation sees at a time; all without any."""
    part = min(math.ceil(batch / world), microbatch or batch)
    seen = [batch]
    for learner in task.learners:
        for layer in learner.network.modules():
            if isinstance(layer, _BatchNorm) and (layer.training or layer.running_mean is None):
                seen.append(part * world if isinstance(layer, torch.nn.SyncBatchNorm) else part)
    return min(seen)


def _ignore(line: str) -> None:
    """Discards messages of other ranks, which repeat those of rank 0."""

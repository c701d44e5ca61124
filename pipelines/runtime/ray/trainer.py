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

import math
import os
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from contextlib import contextmanager, nullcontext
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Any, TypedDict, cast

import ray
import ray.train.torch
import torch
from ray.exceptions import OutOfMemoryError, RayActorError, RayTaskError
from ray.train import FailureConfig, RunConfig, ScalingConfig, TrainingFailedError, WorkerGroupError
from ray.train.torch import TorchTrainer
from ray.util.placement_group import PlacementGroup, placement_group_table, remove_placement_group
from ray.util.scheduling_strategies import NodeAffinitySchedulingStrategy

from pipelines.monitoring import Images, Points, system
from pipelines.monitoring.progress import Tracker, TrainingLog
from pipelines.params import Schedule
from pipelines.runtime import shortcuts
from pipelines.runtime.ray import devices_used, gpus
from pipelines.runtime.ray.checkpoint_copies import copying
from pipelines.runtime.ray.driver import Driver
from pipelines.runtime.ray.outbox import Outbox
from pipelines.runtime.ray.periodic import repeating
from pipelines.runtime.resources import parallel_stages
from pipelines.runtime.shortcuts.fork_server import TRAINING_MODULES, preload
from pipelines.runtime.shortcuts.rendezvous import LoopbackConfig
from pipelines.support import settings
from pipelines.support.cpu import keep_freed_memory
from pipelines.support.errors import VSRError, mistake
from pipelines.training.batches.microbatches import TooLarge, is_out_of_memory
from pipelines.training.loop import Task, fit
from pipelines.training.state import State, newest, packed, put, save

_MAX_FAILURES = 3
"""The number of failures without a new checkpoint after which a training is abandoned."""
_MOST_PIXELS_ON_CPU = 10**9
"""Total LR pixels above which a training needs a GPU, unless the CPU is explicitly requested.

The shipped recipes for CPUs have at most about 10^7, those of papers at least 8 * 10^9.
"""
_CHECKPOINT = "last.pt"
_FINAL = "final.pt"
_LOG = "progress.log"
_ERRORS_IN_CODE = (
    ArithmeticError,
    AssertionError,
    AttributeError,
    LookupError,
    NameError,
    TypeError,
    ValueError,
)
UNSENT = "unsent"
"""The subfolder of a run for data that the tracker has not accepted yet; see `outbox.py`."""


@dataclass(frozen=True)
class Workers:
    """The processes of a training.

    Args:
        count: the number of processes.
        cpus: the cores of each.
        gpu: whether each has a GPU.
        sharded: whether the optimiser state is sharded across them.
    """

    count: int
    cpus: int
    gpu: bool
    sharded: bool = False

    @staticmethod
    def from_environment(batch: int, say: Callable[[str], None] = print) -> Workers:
        """Choose a training's workers from the environment variables and the cluster's resources.

        `VSR_TRAIN_WORKERS` sets their number. The default is one per GPU, as long as more workers
        shorten a step of `batch` samples; without GPUs it is one. `VSR_TRAIN_CPUS` sets the cores
        of each. By default they divide a node's cores, leaving an equal share to each parallel
        stage. `VSR_TRAIN_SHARDED=1` shards the optimiser state.

        If `VSR_GPUS` is set, the call waits for the requested GPUs and reports that through `say`;
        if only some arrive, not all workers fit yet. Otherwise it uses the GPUs that the cluster
        has.

        Raises:
            VSRError: a variable is not a positive whole number, the cluster is too small, or see
                `gpus.available`.
        """
        wanted = gpus.wanted()
        count = settings.TRAIN_WORKERS.get() or _most_workers(
            batch, gpus.present() if wanted is None else wanted
        )
        gpu = gpus.available(count, say)
        nodes = [node for node in _alive() if node.get("GPU") or not gpu]
        shares = [
            int(node.get("CPU", 0)) // (min(count, int(node["GPU"])) if gpu else count)
            for node in nodes
        ]
        share = (min(shares) if gpu else max(shares)) // parallel_stages()
        cpus = settings.TRAIN_CPUS.get() or max(1, share)
        workers = Workers(count, cpus, gpu, settings.TRAIN_SHARDED.get() is not None)
        if (room := workers.room()) < (1 if wanted else count):  # Ray would wait for more nodes
            raise VSRError(
                f"the training needs {count} workers with {'a GPU and ' if gpu else ''}{cpus} CPU "
                f"each, but the cluster has room for {room}: lower VSR_TRAIN_WORKERS or "
                "VSR_TRAIN_CPUS, or add nodes."
            )
        return workers

    def room(self) -> int:
        """Count how many workers of this size fit on the cluster's live nodes, busy or not."""

        def fitting(node: dict[str, float]) -> int:
            by_cores = int(node.get("CPU", 0)) // self.cpus
            return min(by_cores, int(node.get("GPU", 0))) if self.gpu else by_cores

        return sum(map(fitting, _alive()))

    def remaining(self, batch: int) -> Workers:
        """Return a copy with `count` reduced to what fits on the live nodes, but at least one.

        Workers that would not shorten a step of `batch` samples are left out too.
        """
        return replace(self, count=_most_workers(batch, min(self.count, self.room())))

    def more_fit(self, batch: int, running: int, reserved: int = 0) -> bool:
        """Whether a training with `running` workers could get faster by using free resources.

        `reserved` is the number of GPUs that it has reserved besides those of its workers.
        """
        free = ray.available_resources()
        more = (
            int(free.get("GPU", 0)) + reserved if self.gpu else int(free.get("CPU", 0)) // self.cpus
        )
        return _most_workers(batch, min(self.count, self.room(), running + more)) > running


class _Config(TypedDict):
    """The configuration that is sent to every training worker.

    With `grows`, the training requests the GPUs that it still lacks, to restart with more workers.
    """

    driver: Driver
    build: Callable[[], Task]
    schedule: Schedule
    tracker: Tracker | None
    workers: Workers
    microbatch: int | None
    checkpoint_at: int | None
    grows: bool
    log: Path
    checkpoint: Path


class _MoreWorkersFit(Exception):
    """Raised after a checkpoint to stop a training, so that it resumes with more workers."""


def _alive() -> list[dict[str, float]]:
    """The resources of every node that is alive."""
    return [node["Resources"] for node in ray.nodes() if node["Alive"]]


def _most_workers(batch: int, most: int) -> int:
    """The fewest workers, at least one, that compute a batch as fast as `most` workers would.

    A step lasts as long as the largest share of the batch.
    """
    return math.ceil(batch / math.ceil(batch / max(1, most)))


def _workers_for(schedule: Schedule, say: Callable[[str], None]) -> Workers:
    """Call `Workers.from_environment`, but refuse a long CPU training unless `VSR_GPUS` is 0.

    Raises:
        VSRError: see `Workers.from_environment`, or the training is too long for a CPU.
    """
    workers = Workers.from_environment(schedule.batch, say)
    pixels = schedule.iterations * schedule.batch * schedule.clip_length * schedule.crop**2
    if not workers.gpu and gpus.wanted() is None and pixels > _MOST_PIXELS_ON_CPU:
        raise VSRError(
            f"a training of {schedule.iterations:,} steps with batches of {schedule.batch} is "
            "meant for GPUs, and the cluster has none: set VSR_GPUS to the number to wait for, "
            "choose a smaller profile, or set VSR_GPUS=0 to train on the CPU anyway."
        )
    return workers


def _check_gpu() -> None:
    """Check that PyTorch can use a GPU of the cluster.

    Otherwise the workers would fail repeatedly while Ray connects them.

    Raises:
        VSRError: see `gpus.device_here`.
    """
    try:
        ray.get(ray.remote(num_cpus=0, num_gpus=1, max_calls=1)(gpus.device_here).remote())
    except RayTaskError as error:
        raise error.cause from error


def run(
    build: Callable[[], Task],
    schedule: Schedule,
    *,
    name: str,
    storage: Path,
    workers: Workers | None = None,
    tracker: Tracker | None = None,
    say: Callable[[str], None] = print,
    copies: bool = True,
) -> Path:
    """Train to the end of `schedule`, resuming an earlier call with the same `name`.

    Requires a connection to Ray.

    Args:
        build: creates the task in each worker; must be picklable.
        name: identity of the run, a hash of everything that its result depends on.
        storage: folder for the runs; only the driver's node has to see it.
        workers: by default `Workers.from_environment(schedule.batch)`.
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
    checkpoint, final = folder / _CHECKPOINT, folder / _FINAL
    if final.is_file():
        return final
    folder.mkdir(parents=True, exist_ok=True)
    microbatch = settings.TRAIN_MICROBATCH.get()
    workers = workers or _workers_for(schedule, say)
    if workers.gpu:
        _check_gpu()
    devices_used.note(folder, "cuda" if workers.gpu else "cpu")
    preload(TRAINING_MODULES)  # once for all workers and attempts
    # Other stages may occupy the cores for hours, so wait for them.
    os.environ.setdefault("RAY_TRAIN_WORKER_GROUP_START_TIMEOUT_S", "86400")
    if len(ray.nodes()) == 1:  # without other nodes, nothing could continue after a preemption
        os.environ.setdefault("RAY_TRAIN_ENABLE_PREEMPTION_WATCHER", "0")
    config: _Config = {
        "driver": Driver.this(),
        "build": build,
        "schedule": schedule,
        "tracker": tracker,
        "workers": workers,
        "microbatch": microbatch,
        "checkpoint_at": settings.CHECKPOINT_AT.get(),
        "grows": workers.gpu and bool(gpus.wanted()),
        "log": folder / _LOG,
        "checkpoint": checkpoint,
    }
    with _following(folder / _LOG, say), copying(checkpoint, say) if copies else nullcontext():
        running = (
            workers.remaining(schedule.batch)
            if config["grows"] and workers.room() < workers.count
            else workers
        )
        failures = 0
        previous_mtime = None
        while (failure := _attempt(config, running, name, storage)) is not None:
            _remove_reservations()
            if isinstance(failure, TooLarge):
                # All workers restart, because the others may be in the middle of an exchange.
                config["microbatch"] = half = math.ceil(failure.samples / 2)
                say(
                    f"the GPU ran out of memory with {failure.samples} samples at a time: resuming "
                    f"with {half}; the batch stays the same"
                )
                continue
            checkpoint_mtime = checkpoint.stat().st_mtime_ns if checkpoint.is_file() else None
            failures = 1 if checkpoint_mtime != previous_mtime else failures + 1
            previous_mtime = checkpoint_mtime
            if failures == _MAX_FAILURES:
                raise VSRError(
                    f"the training {name} failed {failures} times without a new checkpoint, the "
                    f"last time with: {_last_line(failure)} Run the command again to resume from "
                    "the last checkpoint."
                ) from failure
            _find_dead_nodes()
            if workers.gpu:
                gpus.wait_for(1, say)
            stopped = running
            running = workers.remaining(schedule.batch)
            failed = f"a training worker failed ({_last_line(failure)})"
            reason = "more workers fit" if isinstance(failure, _MoreWorkersFit) else failed
            change = (
                f" with {running.count} instead of {stopped.count} workers"
                if running != stopped
                else ""
            )
            say(f"{reason}: resuming from the last checkpoint{change}")
    os.replace(checkpoint, final)
    return final


def _attempt(config: _Config, workers: Workers, name: str, storage: Path) -> Exception | None:
    """Run the training once; return None if it finished, else the error that calls for a retry.

    Raises:
        VSRError: raised by a worker.
    """
    resources = {"CPU": float(workers.cpus)} | ({"GPU": 1.0} if workers.gpu else {})
    try:
        _fit(
            train_loop_config=config,
            torch_config=LoopbackConfig(),
            scaling_config=ScalingConfig(
                num_workers=workers.count, use_gpu=workers.gpu, resources_per_worker=resources
            ),
            # Retried by `run` and not by Ray, which would also retry errors that only the user can
            # fix.
            run_config=RunConfig(
                name=name,
                storage_path=str(storage.resolve()),
                failure_config=FailureConfig(max_failures=0),
            ),
        )
    except TrainingFailedError as error:
        return _worker_error(error)
    except (RayActorError, OutOfMemoryError) as error:  # the controller of Ray Train died
        return error
    return None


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


def _find_dead_nodes() -> None:
    """Ping every node, waiting up to a minute, so that Ray notices the dead ones.

    Ray may otherwise notice a dead node later than the failure of its workers.
    """
    nodes = [node["NodeID"] for node in ray.nodes() if node["Alive"]]
    if len(nodes) > 1:
        ask = ray.remote(num_cpus=0)(_answer)
        answers = [
            ask.options(
                scheduling_strategy=NodeAffinitySchedulingStrategy(node, soft=False)
            ).remote()
            for node in nodes
        ]
        ray.wait(answers, num_returns=len(answers), timeout=60)  # includes those that failed


def _answer() -> None:
    """Do nothing; a remote call of this function shows that its node is alive."""


def _remove_reservations() -> None:
    """Remove this job's placement groups, which ends the workers of a dead Ray Train controller."""
    job = ray.get_runtime_context().get_job_id()
    for group, details in placement_group_table().items():
        # The id of a placement group ends with that of its job.
        if group.endswith(job) and details["state"] != "REMOVED":
            remove_placement_group(PlacementGroup(ray.PlacementGroupID(bytes.fromhex(group))))


def _work(loop_config: dict[str, object]) -> None:
    """Run the training loop in one Ray Train worker, resuming from the newest checkpoint."""
    config = cast(_Config, loop_config)
    workers = config["workers"]
    torch.set_num_threads(workers.cpus)
    keep_freed_memory()
    system.load()  # starts the first interval
    driver = config["driver"]
    driver.join()
    context = ray.train.get_context()
    rank, world = context.get_world_rank(), context.get_world_size()
    schedule = config["schedule"]
    # Under autocast, convolutions that stay in float32 may round to TF32, which has a mantissa of
    # ten bits.
    torch.backends.cudnn.allow_tf32 = schedule.precision != "float32"
    checkpoint = config["checkpoint"]
    append = partial(_append, config["log"])
    say = partial(driver.call, append)
    outbox = (
        Outbox(config["tracker"], checkpoint.with_name(UNSENT), append)
        if config["tracker"]
        else None
    )
    progress = TrainingLog(
        schedule.iterations, say, _DriverTracker(driver, outbox) if outbox else None, schedule.batch
    )

    def save_checkpoint(step: int, state: State) -> None:
        if driver.here:
            save(state, checkpoint)
        else:
            driver.call(put, packed(state), checkpoint)
        if step < schedule.iterations and workers.more_fit(schedule.batch, world, reserved()):
            raise _MoreWorkersFit

    state = driver.call(newest, checkpoint, append if rank == 0 else _ignore)
    if workers.gpu and rank == 0:
        say(f"training on {world} x {torch.cuda.get_device_name()}")
    if state is not None and rank == 0:
        say(f"resuming at step {state['step']}/{schedule.iterations}")
    # Reserved here, because the driver's reservations could take the GPUs meant for these workers.
    with gpus.asking(workers.count - world if config["grows"] and rank == 0 else 0) as reserved:
        fit(
            config["build"](),
            schedule,
            rank=rank,
            world=world,
            device=ray.train.torch.get_device() if workers.gpu else "cpu",
            sharded=workers.sharded and world > 1,
            microbatch=config["microbatch"],
            resume=state,
            on_log=progress.log if rank == 0 else None,
            on_validate=progress.validated,
            on_checkpoint=save_checkpoint if rank == 0 else None,
            checkpoint_at=config["checkpoint_at"],
        )


@dataclass
class _DriverTracker:
    """A tracker that calls an outbox on the driver's node, where the outbox's folder is."""

    driver: Driver
    outbox: Outbox

    def curves(self, points: Points) -> None:
        """Pass metric points to the outbox, the last with the load of this worker's machine."""
        last = max(points)
        points = {**points, last: points[last] | system.load()}
        self.outbox = self.driver.call(_forward, self.outbox, "curves", points)

    def images(self, step: int, images: Images) -> None:
        """Pass a step's images to the outbox."""
        self.outbox = self.driver.call(_forward, self.outbox, "images", step, images)


def _forward(outbox: Outbox, kind: str, *arguments: object) -> Outbox:
    """Call the outbox's method `kind`, and return the outbox with its updated retry time."""
    getattr(outbox, kind)(*arguments)
    return outbox


def _ignore(line: str) -> None:
    """Discards messages of other ranks, which repeat those of rank 0."""


def _append(path: Path, line: str) -> None:
    with path.open("a") as file:
        file.write(line + "\n")


@contextmanager
def _following(path: Path, say: Callable[[str], None]) -> Iterator[None]:
    """Pass the lines that are appended to a file during the block to `say`."""
    path.touch()
    with path.open() as file:
        file.seek(0, os.SEEK_END)

        def read() -> None:
            for line in file:
                say(line.rstrip("\n"))

        with repeating(read, 0.5):
            yield


def _worker_error(error: TrainingFailedError) -> Exception:
    """Return a worker's request to restart (`TooLarge`, `_MoreWorkersFit`), else `error` itself.

    Raises:
        VSRError: a worker raised one, the GPU ran out of memory outside a step, or the code has a
            bug that a retry would hit again.
    """
    failures = error.worker_failures.values() if isinstance(error, WorkerGroupError) else ()
    for failure in failures:
        if isinstance(failure, TooLarge) and failure.samples > 1:
            return failure
        if isinstance(failure, VSRError):
            raise failure from None
        if is_out_of_memory(failure):
            raise VSRError(
                "the GPU ran out of memory while the training loaded, validated or saved its "
                "networks: end other programs on it, or use a larger GPU."
            ) from error
        if isinstance(failure, _ERRORS_IN_CODE):
            raise VSRError(
                f"the training met an error in the code: {mistake(failure, str(error))}."
            ) from error
    return next((failure for failure in failures if isinstance(failure, _MoreWorkersFit)), error)


def _last_line(error: Exception) -> str:
    lines = [line.strip() for line in str(error).splitlines() if line.strip()]
    return lines[-1].rstrip(".") + "." if lines else type(error).__name__

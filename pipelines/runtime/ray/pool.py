"""Clip-parallel work on a pool of Ray actors, which stream their results to the driver.

Each clip either finishes or fails with a reason; a failure does not affect other clips. An actor works on one clip at a time and buffers
few results, so memory use does not depend on the length of a clip.

A dead actor is replaced and its clip is tried again. If Ray killed it because memory ran out, the pool continues with fewer actors.
"""

from __future__ import annotations

import re
import time
from collections import Counter, deque
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any, Protocol

import ray
from ray.exceptions import ActorDiedError, OutOfMemoryError, RayError, RayTaskError

from pipelines.runtime.ray.cluster import parallel_stages
from pipelines.runtime.ray.driver import Driver
from pipelines.runtime.ray.gpus import device_here, wanted
from pipelines.support.computing import keep_freed_memory
from pipelines.support.errors import VSRError, mistake
from pipelines.support.progress import Progress

Worker = Callable[[Any], Iterator[Any]]
"""Makes one clip from its job and yields results as they are ready."""

_MAX_ATTEMPTS = 3
"""Attempts to make a clip whose actor dies, and to start an actor. An actor that is killed for memory while others run does not count."""

_RETRY_SECONDS = 2.0
"""Pause after the only actor was killed for memory, since other programs may need it for a while. It doubles each time."""

_MAX_BUFFERED = 4
"""Results of a clip that wait for the driver."""

_DOUBLING_SECONDS = 1.0
"""The pool may double in size after each such period: short work is finished before another actor would have started."""

_SHARING_SECONDS = 10.0
"""For so long, a pool leaves parallel stages their share of the cores. An actor in a gap between their pools would only cost its start."""


class Sink(Protocol):
    """Receives the results on the driver."""

    def receive(self, clip: str, value: Any) -> int:
        """Take one result of a clip; returns the number of frames in it."""
        ...

    def done(self, clip: str) -> None:
        """The clip is finished."""
        ...

    def drop(self, clip: str) -> None:
        """The clip failed or starts again: discard its results."""
        ...


class _Actor:
    """Runs one worker, which is built for the first clip, so that an error in building it is reported like any other."""

    def __init__(self, factory: Callable[[], Worker], driver: Driver) -> None:
        import cv2  # imported here to keep the driver's start short
        import torch

        # A single thread fixes the order of summation, so results do not depend on the machine.
        torch.set_num_threads(1)
        cv2.setNumThreads(1)
        keep_freed_memory()
        driver.join()
        self._factory = factory
        self._worker: Worker | None = None

    def started(self) -> None:
        """Returns once the actor has its resources."""

    def make(self, job: Any) -> Iterator[Any]:
        if self._worker is None:
            if ray.get_gpu_ids():
                device_here()  # explains a GPU that PyTorch cannot use
            self._worker = self._factory()
        yield from self._worker(job)


def run(jobs: Mapping[str, Any], factory: Callable[[], Worker], sink: Sink, *, label: str, gpus: float = 0.0) -> None:
    """Make every clip of `jobs`.

    Args:
        jobs: the argument of the worker for each clip; keep it small, it is sent to another process.
        factory: builds a worker inside an actor, e.g. loads its weights; must be picklable.
        sink: receives the results, in order within a clip.
        label: of the progress lines.
        gpus: share of a GPU that each worker takes; 0 for none.

    Raises:
        VSRError: some clips failed; lists them with their reasons, after all others are finished.
    """
    if not jobs:
        return
    size = _pool_size(len(jobs), gpus)
    with Progress(label, len(jobs)) as progress:
        pool = _Pool(jobs, factory, sink, progress, size, gpus)
        while pool.running or pool.waiting:
            pool.start_actors()
            ready, _ = ray.wait([*pool.starting, *pool.running], num_returns=1, timeout=1.0, fetch_local=True)
            for each in ready:
                if each in pool.starting:
                    pool.actor_started(each)
                else:
                    pool.receive(each)
    if pool.failures:
        raise _failed(label, pool.failures, len(jobs))


@dataclass
class _Attempt:
    """A clip that an actor is working on; `alone` if the pool has had no other actor meanwhile."""

    clip: str
    actor: Any
    alone: bool


class _Pool:
    """The waiting clips, the starting actors and the running ones.

    A clip is assigned to an actor only once the actor runs, so no clip waits for an actor that has no core yet.
    """

    def __init__(
        self, jobs: Mapping[str, Any], factory: Callable[[], Worker], sink: Sink, progress: Progress, size: int, gpus: float
    ) -> None:
        self.waiting = deque(jobs)
        self.starting: dict[Any, Any] = {}
        self.running: dict[Any, _Attempt] = {}
        self.failures: dict[str, str] = {}
        self._jobs, self._factory, self._sink, self._progress = jobs, factory, sink, progress
        self._actor_class = ray.remote(_Actor).options(num_cpus=1, num_gpus=gpus, max_restarts=0)
        self._driver = Driver.this()
        self._max_actors = size
        self._share = max(1, int(ray.cluster_resources().get("CPU", 0)) // parallel_stages())
        self._first_start: float | None = None
        self._memory_reported = False
        self._deaths: Counter[str] = Counter()
        self._memory_kills: Counter[str] = Counter()
        self._failed_starts = 0

    def start_actors(self) -> None:
        """Start actors for the waiting clips: two at first, then up to twice as many after each `_DOUBLING_SECONDS`."""
        elapsed = 0.0 if self._first_start is None else time.monotonic() - self._first_start
        limit = min(self._max_actors, 2 ** min(1 + int(elapsed / _DOUBLING_SECONDS), 20))
        if elapsed < _SHARING_SECONDS:
            limit = min(limit, self._share)
        while len(self.starting) < len(self.waiting) and self._actors() < limit:
            self._start_actor()

    def actor_started(self, start: Any) -> None:
        """Handle an actor that has started or failed to."""
        actor = self.starting.pop(start)
        try:
            ray.get(start)
        except RayError as error:
            ray.kill(actor)
            self._start_failed(error)
        else:
            self._failed_starts = 0
            self._first_start = self._first_start or time.monotonic()
            self._assign(actor)

    def receive(self, stream: Any) -> None:
        """Handle the next result of a clip, its end, or an error."""
        attempt = self.running.pop(stream)
        clip = attempt.clip
        try:
            value = ray.get(next(stream))
            self._progress.frames(self._sink.receive(clip, value))
        except StopIteration:
            self._sink.done(clip)
            self._progress.clip()
            self._assign(attempt.actor)
        except RayError as error:
            self._sink.drop(clip)
            if _raised_by_worker(error):
                self.failures[clip] = _reason(error)
                self._assign(attempt.actor)
            else:
                ray.kill(attempt.actor)
                self._actor_died(attempt, error)
        except VSRError as error:
            # Raised by the sink: the worker is still making the clip and has to be stopped.
            self._sink.drop(clip)
            self.failures[clip] = str(error)
            ray.kill(attempt.actor)
        else:
            self.running[stream] = attempt

    def _actors(self) -> int:
        return len(self.starting) + len(self.running)

    def _start_actor(self) -> None:
        for attempt in self.running.values():
            attempt.alone = False
        actor: Any = self._actor_class.remote(self._factory, self._driver)
        self.starting[actor.started.remote()] = actor

    def _assign(self, actor: Any) -> None:
        """Give the next clip to an actor. Without a clip or room for it, the actor ends, as its last handle is released."""
        if self.waiting and self._actors() < self._max_actors:
            clip = self.waiting.popleft()
            make = actor.make.options(num_returns="streaming", _generator_backpressure_num_objects=_MAX_BUFFERED)
            alone = not self._actors()
            self.running[make.remote(self._jobs[clip])] = _Attempt(clip, actor, alone)

    def _actor_died(self, attempt: _Attempt, error: RayError) -> None:
        """Queue the clip of a dead actor again, or fail it after too many attempts."""
        clip = attempt.clip
        out_of_memory = _cause(error, OutOfMemoryError)
        if out_of_memory:
            self._shrink()
            if attempt.alone:
                self._memory_kills[clip] += 1
        else:
            self._deaths[clip] += 1
        if self._deaths[clip] == _MAX_ATTEMPTS:
            self.failures[clip] = (
                f"its worker died {_MAX_ATTEMPTS} times (last error: {_summary(error)}); is there enough memory?"
            )
        elif self._memory_kills[clip] == _MAX_ATTEMPTS:
            self.failures[clip] = _out_of_memory(str(out_of_memory))
        else:
            self.waiting.append(clip)
            if out_of_memory and attempt.alone:
                time.sleep(_RETRY_SECONDS * 2 ** (self._memory_kills[clip] - 1))

    def _start_failed(self, error: RayError) -> None:
        """Allow another start, or fail all waiting clips if no actor can be started."""
        out_of_memory, alone = _cause(error, OutOfMemoryError), not self._actors()
        if out_of_memory:
            self._shrink()
        if alone or not out_of_memory:
            self._failed_starts += 1
        if self._failed_starts < _MAX_ATTEMPTS:
            if out_of_memory and alone:
                time.sleep(_RETRY_SECONDS * 2 ** (self._failed_starts - 1))
        elif alone:
            reason = (
                _out_of_memory(str(out_of_memory))
                if out_of_memory
                else f"{_MAX_ATTEMPTS} workers failed to start; the last error was {_summary(error)}"
            )
            self.failures |= dict.fromkeys(self.waiting, reason)
            self.waiting.clear()
        else:
            self._max_actors = self._actors()

    def _shrink(self) -> None:
        """Continue with the actors that are left."""
        before, self._max_actors = self._max_actors, max(1, self._actors())
        if not self._memory_reported and self._max_actors < before:
            self._progress.note(f"memory is low: continuing with {self._max_actors} instead of {before} workers")
            self._memory_reported = True


def _pool_size(jobs: int, gpus: float) -> int:
    resources = ray.cluster_resources()
    size = min(jobs, int(resources.get("CPU", 0)))
    if gpus and (count := wanted()):  # actors that wait for a GPU make the autoscaler add nodes, which bring their cores
        size = min(jobs, int(count / gpus))
    elif gpus:
        size = min(size, int(resources.get("GPU", 0) / gpus))
    if size < 1:
        raise VSRError(
            f"the Ray cluster has no room for a worker with 1 CPU and {gpus:g} GPU: add a node, or lower VSR_GPU_SHARE."
        )
    return size


def _raised_by_worker(error: RayError) -> bool:
    """Whether the worker raised the error, as opposed to Ray having lost the worker, its node or its results."""
    return isinstance(error, RayTaskError) and not isinstance(error.cause, RayError)


def _cause(error: RayError, kind: type[RayError]) -> RayError | None:
    """The error itself, or the cause that a task wrapped in it, if it is of that kind."""
    cause = error.cause if isinstance(error, RayTaskError) else error
    return cause if isinstance(cause, kind) else None


def _summary(error: RayError) -> str:
    """The name of Ray's error, or what the constructor of an actor raised."""
    died = _cause(error, ActorDiedError)
    lines = [line.strip() for line in str(error).splitlines() if line.strip()]
    return lines[-1] if isinstance(died, ActorDiedError) and died.actor_init_failed else type(error).__name__


def _out_of_memory(message: str) -> str:
    """The reason for a clip that does not fit into memory; Ray's `message` contains the numbers."""
    found = re.search(r"was ([\d.]+) ?GB used / ([\d.]+) ?GB limit", message)
    usage = f" ({found[1]} of {found[2]} GB were in use)" if found else ""
    return (
        f"its worker ran out of memory {_MAX_ATTEMPTS} times with no other worker running{usage}: "
        "close other programs, run fewer stages in parallel, or use smaller windows, tiles or frames."
    )


def _reason(error: RayError) -> str:
    """The message that the worker raised, without Ray's traceback."""
    cause = error.cause if isinstance(error, RayTaskError) and isinstance(error.cause, Exception) else error
    return str(cause) if isinstance(cause, VSRError) else mistake(cause, str(error))


def _failed(label: str, failures: Mapping[str, str], total: int) -> VSRError:
    finished = f"{total - len(failures)} of {total} finished"
    if len(set(failures.values())) == 1:
        clip, reason = next(iter(failures.items()))
        which = f"clip {clip!r}" if len(failures) == 1 else f"{len(failures)} clips"
        return VSRError(f"{label}: {which} failed ({finished}): {reason}")
    reasons = "\n".join(f"  {clip}: {reason}" for clip, reason in sorted(failures.items()))
    return VSRError(f"{label}: {len(failures)} clips failed ({finished}):\n{reasons}")

"""Processes clips in parallel on a pool of Ray actors.

The actors stream their results to the driver or write them to its disk. Each clip either finishes
or fails with a reason; a failure does not affect other clips. An actor works on one clip at a time
and buffers few results, so memory use does not depend on the length of a clip.

A dead actor is replaced and its clip is tried again. If Ray killed it because memory ran out, the
pool continues with fewer actors. A pool on the CPU also ends actors between their clips if a
training needs their cores for its GPUs.
"""

from __future__ import annotations

import itertools
import logging
import re
import time
from collections import Counter, deque
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING, ClassVar, cast

import ray
from ray import ObjectRef, ObjectRefGenerator
from ray.actor import ActorHandle, ActorMethod
from ray.exceptions import OutOfMemoryError, RayError, RayTaskError

from pipelines.runtime import ledger
from pipelines.runtime.ray.driver import Driver
from pipelines.runtime.ray.pool_actor import COUNT_SECONDS, Actor, Direct, count_file
from pipelines.runtime.ray.priority import GpuPriority
from pipelines.runtime.ray.sizing import cores_per_worker, pool_size
from pipelines.runtime.ray.task_errors import cause_of, raised_by_worker, summarise, worker_message
from pipelines.runtime.resources import parallel_stages
from pipelines.runtime.workers import ClipCount, Sink, Worker, failed
from pipelines.support.console.progress import Progress
from pipelines.support.errors import VSRError

log = logging.getLogger(__name__)

_MAX_ATTEMPTS = 3
"""The maximum number of attempts at a clip whose actor dies, and at starting an actor.

An out-of-memory kill does not count while other actors are running.
"""

_RETRY_SECONDS = 2.0
"""The pause after the only actor ran out of memory, which other programs may soon free.

It doubles with each attempt.
"""

_MAX_BUFFERED = 4
"""The maximum number of results of a clip that wait for the driver."""

_DOUBLING_SECONDS = 1.0
"""The pool may double in size after each such period, so short work starts no needless actors."""

_SHARING_SECONDS = 10.0
"""How long a stage keeps to its share of the cores, leaving the rest to parallel stages.

An actor started in a gap between their pools would only cost its startup time. The time counts from
the stage's first clip, so its later pools do not wait again.
"""


_MAX_CLIPS = 64
"""The most extra clips that an actor gets in one call, which saves time if clips are tiny.

Extra clips are given out only while at least this many clips wait per actor. So the last clips are
given out singly, and all actors end together.
"""


if TYPE_CHECKING:

    class _Handle(ActorHandle[object]):
        """The handle of an `Actor`, whose methods Ray's own types do not know."""

        started: ActorMethod
        stream: ActorMethod
        write: ActorMethod


Idle = tuple["_Handle", bool]


def run[Job, Result](
    jobs: Mapping[str, Job],
    factory: Callable[[], Worker[Job, Result]],
    sink: Sink[Result],
    *,
    label: str,
    gpus: float = 0.0,
    lengths: Mapping[str, int] | None = None,
    direct: Direct[Job, Result] | None = None,
    native: bool = False,
) -> None:
    """Process every clip of `jobs` on a pool of Ray actors, passing the results to `sink`.

    Args:
        jobs: the argument of the worker for each clip; keep it small, it is sent to another
            process.
        factory: builds a worker inside an actor, e.g. loads its weights; must be picklable.
        sink: receives the results, in order within a clip.
        label: the prefix of the progress lines.
        gpus: share of a GPU that each worker takes; 0 for none.
        lengths: the frame count of every clip, if known. The longest clips then start first, so
            that no worker ends long after the others, and the progress lines show the remaining
            time. A finished clip counts as its length.
        direct: lets workers write their clips themselves. It also enables counting the frames that
            any worker reports to `progress.made`.
        native: whether the workers spend their time in native CPU code. If there are fewer clips
            than cores, that code also uses the spare cores.

    Raises:
        VSRError: some clips failed; lists them with their reasons, after all others are finished.
    """
    if not jobs:
        return
    size = pool_size(len(jobs), gpus)
    cores = cores_per_worker(size) if native and not gpus else 1
    if ledger.is_trial():  # it times the clips of one worker
        size = cores = 1
    frames = None
    if lengths:
        frames = sum(lengths[clip] for clip in jobs)
    with Progress(label, len(jobs), frames) as progress:
        pool = Pool(jobs, factory, sink, progress, size, gpus, cores, lengths or {}, direct)
        while pool.running or pool.waiting:
            pool.step(1.0)
    if pool.failures:
        raise failed(label, pool.failures, len(jobs))
    ledger.add_clips(progress.finished, gpus)


@dataclass
class _Attempt:
    """One attempt of an actor to process a clip.

    Args:
        number: unique in the pool.
        writes: whether the actor writes the clip itself.
        alone: whether this was the pool's only actor throughout the attempt.
        count: the clip's frame count in the progress lines.
        received: the number of frames that the sink has received.
        more: further clips that the actor may write in the same call.
    """

    clip: str
    number: int
    actor: _Handle
    writes: bool
    alone: bool
    count: ClipCount
    received: int = 0
    more: Sequence[str] = ()


class Pool[Job, Result]:
    """Schedules the waiting clips on actors, and tracks the starting and running actors.

    The caller repeats `step` until no clip is waiting or running. A clip is assigned to an actor
    only once the actor runs, so no clip waits for an actor that has no core yet.

    Args:
        size: the most actors that run at a time.
        cores: the cores of each actor. See `run` for the other arguments.

    Attributes:
        expects_more: while it is set, the caller may add clips to `jobs` and `waiting`, and actors
            without a clip stay alive.
        failures: the reason for each failed clip.
        causes: the exception of a failed clip, if its worker raised one or ran out of memory.
        idle: the actors without a clip, each with whether it can write to the driver's disk.
            Another pool with the same factory may take them over.
    """

    _stage_start: ClassVar[float | None] = None
    """When the first pool of this process began its first clip."""

    def __init__(
        self,
        jobs: Mapping[str, Job],
        factory: Callable[[], Worker[Job, Result]],
        sink: Sink[Result],
        progress: Progress,
        size: int,
        gpus: float,
        cores: int,
        lengths: Mapping[str, int],
        direct: Direct[Job, Result] | None,
    ) -> None:
        self.waiting = deque(sorted(jobs, key=lambda clip: -lengths.get(clip, 0)))
        self.starting: dict[ObjectRef[bool], _Handle] = {}
        self.running: dict[ObjectRef[Result] | ObjectRefGenerator, _Attempt] = {}
        self.failures: dict[str, str] = {}
        self.causes: dict[str, BaseException] = {}
        self.expects_more = False
        self.idle: list[Idle] = []
        self._jobs, self._factory, self._sink, self._progress = jobs, factory, sink, progress
        self._lengths, self._direct = lengths, direct
        # An actor on a GPU reserves no core, so that it never waits for one; see `cores_beside_gpu`.
        self._actor_class = ray.remote(Actor).options(
            num_cpus=0 if gpus else cores, num_gpus=gpus, max_restarts=0
        )
        self._priority = None if gpus else GpuPriority()
        self._driver = Driver.this()
        self._cores = cores
        self._max_actors = size
        self._share = max(1, int(ray.cluster_resources().get("CPU", 0)) // parallel_stages())
        self._first_start: float | None = None
        self._memory_reported = False
        self._deaths: Counter[str] = Counter()
        self._memory_kills: Counter[str] = Counter()
        self._failed_starts = 0
        self._offered = 0
        self._numbers = itertools.count()
        self._counts_read = time.monotonic()

    def step(self, timeout: float) -> None:
        """Give out waiting clips, and handle the next event that comes within `timeout` seconds."""
        if self._leaves_cores():
            self.idle.clear()
        else:
            while self.idle and self.waiting:
                self._assign(*self.idle.pop())
            self.start_actors()
        if not self._actors():
            time.sleep(timeout)
            return
        ready, _ = ray.wait(
            [*self.starting, *self.running], num_returns=1, timeout=timeout, fetch_local=True
        )
        for call in ready:
            if call in self.starting:
                self.actor_started(call)
            else:
                self.receive(call)
        self.read_counts()

    def close(self) -> None:
        """End all actors, even those at work."""
        self.idle.clear()
        for actor in *self.starting.values(), *(attempt.actor for attempt in self.running.values()):
            ray.kill(actor)

    def start_actors(self) -> None:
        """Start actors for waiting clips, up to a limit that doubles from two as time passes."""
        elapsed = 0.0 if self._first_start is None else time.monotonic() - self._first_start
        limit = min(self._max_actors, 2 ** min(1 + int(elapsed / _DOUBLING_SECONDS), 20))
        shared = 0.0 if Pool._stage_start is None else time.monotonic() - Pool._stage_start
        if shared < _SHARING_SECONDS:
            limit = min(limit, self._share)
        while len(self.starting) < len(self.waiting) and self._actors() < limit:
            self._start_actor()

    def actor_started(self, start: ObjectRef[bool]) -> None:
        """Give a newly started actor its first clip, or handle its failure to start."""
        actor = self.starting.pop(start)
        try:
            writes = ray.get(start)
        except RayError as error:
            ray.kill(actor)
            self._start_failed(error)
        else:
            self._failed_starts = 0
            self._assign(actor, writes)

    def receive(self, call: ObjectRef[Result] | ObjectRefGenerator) -> None:
        """Handle the next result of a clip, its end, or an error."""
        attempt = self.running.pop(call)
        clip = attempt.clip
        try:
            value = ray.get(next(call) if isinstance(call, ObjectRefGenerator) else call)
            if attempt.writes:
                value, *others = cast("list[Result]", value)
                self._receive_more(attempt, others)
            attempt.received += self._sink.receive(clip, value)
        except StopIteration:
            self._finish(attempt)
        except RayError as error:
            self._drop(attempt)
            if raised_by_worker(error):
                self.causes[clip] = cast("RayTaskError", error).cause
                self.failures[clip] = worker_message(error)
                self._assign(attempt.actor, attempt.writes)
            else:
                ray.kill(attempt.actor)
                self._actor_died(attempt, error)
        except VSRError as error:
            # Raised by the sink: the worker is still making the clip and has to be stopped.
            self._drop(attempt)
            self.failures[clip] = str(error)
            ray.kill(attempt.actor)
        else:
            if attempt.writes:
                self._finish(attempt)
            else:
                attempt.count.reach(attempt.received)
                self.running[call] = attempt

    def read_counts(self) -> None:
        """Update the progress from the frame count in each running attempt's `count_file`."""
        if self._direct is None or time.monotonic() - self._counts_read < COUNT_SECONDS:
            return
        self._counts_read = time.monotonic()
        for attempt in self.running.values():
            with suppress(FileNotFoundError):
                attempt.count.reach(
                    int(count_file(self._direct.folder, attempt.number).read_bytes())
                )

    def _receive_more(self, attempt: _Attempt, values: Sequence[Result]) -> None:
        """Finish the extra clips of a call, `attempt.more`, whose results are `values`.

        The actor may have stopped before the last of them. Clips without a result are queued again.
        """
        clips, attempt.more = attempt.more, ()
        self.waiting.extendleft(reversed(clips[len(values) :]))
        # Later calls get about twice as many extra clips as this one has finished.
        self._offered = min(_MAX_CLIPS, 2 * len(values) + 1)
        for clip, value in zip(clips, values, strict=False):
            frames = self._sink.receive(clip, value)
            self._sink.done(clip)
            ClipCount(self._progress, self._lengths.get(clip)).finish(frames)

    def _finish(self, attempt: _Attempt) -> None:
        self._sink.done(attempt.clip)
        attempt.count.finish(attempt.received)
        self._remove_count(attempt)
        self._assign(attempt.actor, attempt.writes)

    def _drop(self, attempt: _Attempt) -> None:
        self.waiting.extendleft(reversed(attempt.more))
        self._sink.drop(attempt.clip)
        attempt.count.drop()
        self._remove_count(attempt)

    def _remove_count(self, attempt: _Attempt) -> None:
        if self._direct is not None:
            count_file(self._direct.folder, attempt.number).unlink(missing_ok=True)

    def _leaves_cores(self) -> bool:
        """Whether the pool has to release its actors, so that a training gets their cores."""
        return self._priority is not None and self._priority.applies()

    def _actors(self) -> int:
        return len(self.starting) + len(self.running)

    def _start_actor(self) -> None:
        for attempt in self.running.values():
            attempt.alone = False
        actor = cast(
            "_Handle",
            self._actor_class.remote(self._factory, self._direct, self._driver, self._cores),
        )
        self.starting[actor.started.remote()] = actor

    def _assign(self, actor: _Handle, writes: bool) -> None:
        """Give the next waiting clip to an actor. `writes` says whether it can use `Actor.write`.

        If no clip is waiting but more are expected, the actor becomes idle. Any other actor that
        gets no clip ends, because its last handle is released.
        """
        self._first_start = self._first_start or time.monotonic()
        Pool._stage_start = Pool._stage_start or self._first_start
        if self._leaves_cores():
            return
        if self.waiting and self._actors() < self._max_actors:
            clip = self.waiting.popleft()
            count = ClipCount(self._progress, self._lengths.get(clip))
            attempt = _Attempt(clip, next(self._numbers), actor, writes, not self._actors(), count)
            job = self._jobs[attempt.clip]
            if writes:
                # After a death, only single clips show which of them causes it.
                if len(self.waiting) >= _MAX_CLIPS * self._max_actors and not self._deaths:
                    attempt.more = [self.waiting.popleft() for _ in range(self._offered)]
                more = {other: self._jobs[other] for other in attempt.more}
                call = actor.write.remote(attempt.clip, job, attempt.number, more)
            else:
                stream = actor.stream.options(
                    num_returns="streaming", _generator_backpressure_num_objects=_MAX_BUFFERED
                )
                call = stream.remote(job, attempt.number)
            self.running[call] = attempt
        elif self.expects_more and not self.waiting:
            self.idle.append((actor, writes))

    def _actor_died(self, attempt: _Attempt, error: RayError) -> None:
        """Queue the clip of a dead actor again, or fail it after too many attempts."""
        log.debug("the worker of clip %r died:\n%s", attempt.clip, error)
        self.idle.clear()  # they may have been on the same node, and would use up the attempts
        clip = attempt.clip
        out_of_memory = cause_of(error, OutOfMemoryError)
        if out_of_memory:
            self._shrink()
            if attempt.alone:
                self._memory_kills[clip] += 1
        else:
            self._deaths[clip] += 1
        if self._deaths[clip] == _MAX_ATTEMPTS:
            self.failures[clip] = (
                f"its worker died {_MAX_ATTEMPTS} times (last error: {summarise(error)}); is there "
                "enough memory?"
            )
        elif self._memory_kills[clip] == _MAX_ATTEMPTS:
            self.causes[clip] = MemoryError()
            self.failures[clip] = _out_of_memory(str(out_of_memory))
        else:
            self.waiting.append(clip)
            if not out_of_memory:
                self._progress.note("a worker was lost, and its unfinished work is queued again")
            if out_of_memory and attempt.alone:
                time.sleep(_RETRY_SECONDS * 2 ** (self._memory_kills[clip] - 1))

    def _start_failed(self, error: RayError) -> None:
        """Allow another start, or fail all waiting clips if no actor can be started."""
        out_of_memory = cause_of(error, OutOfMemoryError)
        alone = not self._actors()
        if out_of_memory:
            self._shrink()
        if alone or not out_of_memory:
            self._failed_starts += 1
        if self._failed_starts < _MAX_ATTEMPTS:
            if out_of_memory and alone:
                time.sleep(_RETRY_SECONDS * 2 ** (self._failed_starts - 1))
        elif alone:
            why = (
                _out_of_memory(str(out_of_memory))
                if out_of_memory
                else (
                    f"{_MAX_ATTEMPTS} workers failed to start; the last error was {summarise(error)}"
                )
            )
            self.failures |= dict.fromkeys(self.waiting, why)
            self.waiting.clear()
        else:
            self._max_actors = self._actors()

    def _shrink(self) -> None:
        """Cap the pool at the number of surviving actors, at least one, after memory ran out."""
        previous_max = self._max_actors
        self._max_actors = max(1, self._actors())
        if not self._memory_reported and self._max_actors < previous_max:
            self._progress.note(
                f"memory is low: continuing with {self._max_actors} instead of {previous_max} "
                "workers"
            )
            self._memory_reported = True


def _out_of_memory(message: str) -> str:
    """The failure reason for a clip that ran out of memory, with the figures in Ray's `message`."""
    figures = re.search(r"was ([\d.]+) ?GB used / ([\d.]+) ?GB limit", message)
    usage = f" ({figures[1]} of {figures[2]} GB were in use)" if figures else ""
    return (
        f"its worker ran out of memory {_MAX_ATTEMPTS} times with no other worker running{usage}: "
        "close other programs, run fewer stages in parallel, or use smaller windows, tiles or "
        "frames."
    )

"""Runs a long sequence of tasks on the pool, and yields their results in order.

Tasks are taken from their iterable only as workers need them. Results wait for their turn in
temporary files, so the driver's memory depends on neither their size nor their number. Tasks that
state the size of their results keep those files within `Workers.max_bytes`.
"""

from __future__ import annotations

import logging
import operator
import os
import pickle
import shutil
import tempfile
from collections import deque
from collections.abc import Callable, Generator, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from dataclasses import dataclass, field
from functools import partial
from queue import SimpleQueue
from threading import Event
from typing import IO

from pipelines.restoring.runners import TooLarge
from pipelines.runtime.ray.cluster import connect, gpu_share
from pipelines.runtime.ray.pool import Idle, Pool
from pipelines.runtime.ray.sizing import pool_size
from pipelines.runtime.workers import SizedTask
from pipelines.support import settings
from pipelines.support.console.progress import Progress
from pipelines.support.errors import VSRError

log = logging.getLogger(__name__)

type Task[Result] = Callable[[], Iterator[Result]]

_AHEAD = 3
"""The most tasks per worker that are begun and not yet handed to the caller."""

_CHUNK_BYTES = 2**24
"""Results travel in chunks of at least this size."""

_POLL_SECONDS = 0.2


@contextmanager
def workers(on_cpu: bool = False, reuse: bool = False) -> Iterator[Workers]:
    """Connect to Ray during the block, and yield the `Workers` that run tasks on the cluster.

    There is one worker per GPU, or more with `VSR_GPU_SHARE`. With `on_cpu`, or without GPUs, there
    is one per core. With `reuse`, the workers stay alive from one call of `Workers.chain` to the
    next, and keep their cores and GPUs meanwhile.

    Raises:
        VSRError: see `connect`, `gpu_share` and `pool_size`.
    """
    with connect():
        gpus = 0.0 if on_cpu else gpu_share()
        # The number of tasks is not known, so only the cluster limits the number of workers.
        yield Workers(pool_size(2**20, gpus), gpus, kept=[] if reuse else None)


def _spool_bytes() -> int:
    """`VSR_SPOOL` in bytes, but at most half of the free space for temporary files."""
    return min(round(settings.SPOOL.get() * 1e9), _free_disk() // 2)


def _free_disk() -> int:
    return shutil.disk_usage(tempfile.gettempdir()).free


@dataclass(frozen=True)
class Workers:
    """The workers of the connected Ray cluster on which `chain` runs tasks.

    Attributes:
        count: the most workers that run at a time. Each has one core.
        gpus: the fraction of a GPU that each worker takes; 0 for none.
        max_bytes: the limit on results that wait in temporary files for the caller. A single task
            with larger results still runs, but alone.
        kept: the idle workers of a finished `chain`, which the next one takes over. With None, each
            `chain` ends its workers.
    """

    count: int
    gpus: float
    max_bytes: int = field(default_factory=_spool_bytes)
    kept: list[Idle] | None = field(default=None, compare=False, repr=False)

    @property
    def device(self) -> str:
        """Where the workers run networks."""
        return "cuda" if self.gpus else "cpu"

    def chain[Result](self, tasks: Iterable[Task[Result]]) -> Generator[Result]:
        """Run the `tasks` in parallel, and yield their results in order, like `itertools.chain`.

        A task is a picklable function that yields results, or a `SizedTask`. Another thread reads
        `tasks` and keeps the workers busy while the caller handles results. Closing the generator
        early ends the workers.

        Raises:
            TooLarge: a task ran out of memory; after all earlier results.
            VSRError: a task failed or its results exceed the free disk space, or `tasks` raised it;
                after all earlier results.
        """
        spool = _Spool()
        stop = Event()
        with closing(spool), ThreadPoolExecutor(1, thread_name_prefix="tasks") as thread:
            try:
                scheduling = thread.submit(self._schedule, iter(tasks), spool, stop)
                scheduling.add_done_callback(lambda _: spool.finished.put(None))
                while file := spool.finished.get():
                    with spool.reading(file) as end:
                        while file.tell() < end:
                            yield pickle.load(file)
                scheduling.result()
            finally:
                stop.set()

    def _schedule[Result](self, tasks: Iterator[Task[Result]], spool: _Spool, stop: Event) -> None:
        """Put the file of each task's results into `spool.finished`, in order, until `stop`."""
        jobs = spool.jobs
        pool: Pool[Task[bytes | _State], bytes | _State] = Pool(
            jobs, lambda: operator.call, spool, _Notes("", 0), self.count, self.gpus, 1, {}, None
        )
        pool.expects_more = has_tasks = True
        while self.kept:
            pool.idle.append(self.kept.pop())
        begun = delivered = 0
        task: SizedTask[Result] | None = None
        fault: VSRError | None = None
        try:
            while (has_tasks or delivered < begun) and not stop.is_set():
                has_room = len(spool.reserved) < _AHEAD * self.count and len(jobs) <= self.count
                takes = False
                try:
                    if has_tasks and has_room:
                        task = task or _with_size(next(tasks))
                        waits = task.continues and str(begun - 1) in jobs
                        if takes := not waits and self._fits(task.nbytes, spool):
                            state = spool.states.pop(str(begun - 1), None)
                            spool.reserve(str(begun), task.nbytes)
                            jobs[str(begun)] = partial(_run_and_pickle, task, state)
                            pool.waiting.append(str(begun))
                            begun += 1
                            task = None
                except StopIteration:
                    has_tasks = False
                except VSRError as error:
                    has_tasks, fault = False, error
                pool.expects_more = has_tasks or self.kept is not None
                pool.step(0 if takes else _POLL_SECONDS)
                while delivered < begun and str(delivered) not in jobs:
                    spool.finished.put(spool.files.pop(str(delivered)))
                    delivered += 1
                if str(delivered) in pool.failures:
                    too_large = isinstance(pool.causes.get(str(delivered)), TooLarge | MemoryError)
                    raise (TooLarge if too_large else VSRError)(pool.failures[str(delivered)])
            if self.kept is not None and not stop.is_set():
                self.kept.extend(pool.idle)
        finally:
            pool.close()
        if fault:
            raise fault

    def _fits(self, nbytes: int, spool: _Spool) -> bool:
        """Whether a task whose results take `nbytes` may begin now, within `max_bytes`.

        If no other task's results are pending, it may begin whatever `max_bytes` is.

        Raises:
            VSRError: the disk cannot hold them even alone.
        """
        # A copy, because the caller's thread removes entries.
        if reserved := spool.reserved.copy():
            return sum(reserved) + nbytes <= self.max_bytes
        if nbytes > (free := _free_disk()):
            raise VSRError(
                f"{tempfile.gettempdir()} has {free / 1e9:.2g} GB free, and one part of the "
                f"workers' results takes {nbytes / 1e9:.2g} GB: free some space, or set "
                "TMPDIR."
            )
        if nbytes * self.count > self.max_bytes and not spool.announced:
            spool.announced = True
            _Notes("", 0).note(
                f"the {self.max_bytes / 1e9:.2g} GB that may wait in {tempfile.gettempdir()} keep "
                f"{max(1, self.max_bytes // nbytes)} of {self.count} workers busy: raise "
                "VSR_SPOOL, with twice as much free in TMPDIR"
            )
        return True


def _with_size[Result](task: Task[Result]) -> SizedTask[Result]:
    return task if isinstance(task, SizedTask) else SizedTask(task)


@dataclass(frozen=True)
class _State:
    """The state that a task returned. The driver passes it on unread."""

    pickled: bytes


def _run_and_pickle[Result](
    task: SizedTask[Result], state: _State | None
) -> Iterator[bytes | _State]:
    """Run a task; yield its pickled results in at least one chunk, then its state, if any."""
    results = task(pickle.loads(state.pickled)) if state and task.continues else task()
    chunk: list[bytes] = []
    try:
        while True:
            chunk.append(pickle.dumps(next(results), pickle.HIGHEST_PROTOCOL))
            if sum(map(len, chunk)) >= _CHUNK_BYTES:
                yield b"".join(chunk)
                chunk.clear()
    except StopIteration as end:
        yield b"".join(chunk)
        if end.value is not None:
            yield _State(pickle.dumps(end.value, pickle.HIGHEST_PROTOCOL))


class _Spool:
    """A `Sink` that writes each task's chunks to a file, and removes finished tasks from `jobs`.

    Attributes:
        finished: the files whose turn has come, then None.
        reserved: the bytes of every task that has begun and whose file the caller has not closed.
    """

    def __init__(self) -> None:
        self.jobs: dict[str, Task[bytes | _State]] = {}
        self.files: dict[str, IO[bytes]] = {}
        self.states: dict[str, _State] = {}
        self.finished: SimpleQueue[IO[bytes] | None] = SimpleQueue()
        self.reserved: deque[int] = deque()
        self.announced = False
        # Overwriting a file's cached pages takes a fraction of the time of allocating new ones.
        self._spare: IO[bytes] | None = None

    def reserve(self, clip: str, nbytes: int) -> None:
        """Reserve `nbytes` for the results of a task that begins. `clip` is the task's name.

        The task also gets the spare file, if there is one, to overwrite.
        """
        self.reserved.append(nbytes)
        if file := self._spare:
            self._spare = None
            file.truncate(min(nbytes, file.seek(0, os.SEEK_END)))
            file.seek(0)
            self.files[clip] = file

    @contextmanager
    def reading(self, file: IO[bytes]) -> Iterator[int]:
        """Rewind a finished task's file, and yield the position at which its results end.

        After the block, the task's bytes are released, and the file is closed or becomes the spare.
        """
        end = file.tell()
        file.seek(0)
        try:
            yield end
        finally:
            if self._spare:
                file.close()
            else:
                self._spare = file
            self.reserved.popleft()

    def close(self) -> None:
        if self._spare:
            self._spare.close()

    def receive(self, clip: str, value: bytes | _State) -> int:
        if isinstance(value, _State):
            self.states[clip] = value
            return 0
        try:
            if clip not in self.files:
                self.files[clip] = tempfile.TemporaryFile()  # noqa: SIM115  its reader closes it
            self.files[clip].write(value)
        except OSError as error:
            raise VSRError(
                f"{tempfile.gettempdir()} cannot hold the workers' results ({error.strerror}): "
                "free some space, or set TMPDIR."
            ) from error
        return 0

    def done(self, clip: str) -> None:
        del self.jobs[clip]

    def drop(self, clip: str) -> None:
        self.files.pop(clip, None)


class _Notes(Progress):
    """Shows only the pool's notes, since the caller counts the results."""

    def clip(self) -> None:
        pass

    def frames(self, count: int) -> None:
        pass

    def note(self, text: str) -> None:
        log.warning(f"--cluster: {text}.")

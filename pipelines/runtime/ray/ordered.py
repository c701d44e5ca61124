"""Runs a long sequence of tasks on the pool, and yields their results in order.

Tasks are taken from their iterable only as workers need them. Results wait for their turn in
temporary files, so the driver's memory depends on neither their size nor their number.
"""

from __future__ import annotations

import operator
import pickle
import sys
import tempfile
from collections.abc import Callable, Generator, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from queue import SimpleQueue
from threading import Event
from typing import IO, TypeVar

from pipelines.runtime.ray.cluster import connect, gpu_share
from pipelines.runtime.ray.pool import Pool, pool_size
from pipelines.support.errors import VSRError
from pipelines.support.progress import Progress

Result = TypeVar("Result")
Task = Callable[[], Iterator[Result]]

_AHEAD = 3
"""The most tasks per worker that are begun and not yet handed to the caller."""

_CHUNK_BYTES = 2**24
"""Results travel in chunks of at least this size."""

_POLL_SECONDS = 0.2


@contextmanager
def workers(on_cpu: bool = False) -> Iterator[Workers]:
    """Connect to Ray for a block, with a worker per GPU or, if none or `on_cpu`, per core.

    Raises:
        VSRError: see `connect`, `gpu_share` and `pool_size`.
    """
    with connect():
        gpus = 0.0 if on_cpu else gpu_share()
        yield Workers(pool_size(2**20, gpus), gpus)


@dataclass(frozen=True)
class Workers:
    """Up to `count` workers of the connected cluster, each with one core and `gpus` of a GPU."""

    count: int
    gpus: float

    @property
    def device(self) -> str:
        """Where the workers run networks."""
        return "cuda" if self.gpus else "cpu"

    def chain(self, tasks: Iterable[Task[Result]]) -> Generator[Result, None, None]:
        """Yield all results of one picklable task after the other. Closing it ends the workers.

        Another thread reads `tasks` and keeps the workers busy while the caller handles results.

        Raises:
            VSRError: a task failed, or `tasks` raised it; after all earlier results.
        """
        finished: SimpleQueue[IO[bytes] | None] = SimpleQueue()
        stop = Event()
        with ThreadPoolExecutor(1, thread_name_prefix="tasks") as thread:
            scheduling = thread.submit(self._schedule, iter(tasks), finished, stop)
            scheduling.add_done_callback(lambda _: finished.put(None))
            try:
                while file := finished.get():
                    with file:
                        end = file.tell()
                        file.seek(0)
                        while file.tell() < end:
                            yield pickle.load(file)
                scheduling.result()
            finally:
                stop.set()

    def _schedule(
        self, tasks: Iterator[Task[Result]], finished: SimpleQueue[IO[bytes] | None], stop: Event
    ) -> None:
        """Put the file of each task's results into `finished`, in order, until `stop` is set."""
        jobs: dict[str, Task[bytes]] = {}
        spool = _Spool(jobs)
        pool: Pool[Task[bytes], bytes] = Pool(
            jobs, lambda: operator.call, spool, _Notes("", 0), self.count, self.gpus, 1, {}, None
        )
        pool.expects_more = True
        begun = delivered = 0
        fault: VSRError | None = None
        try:
            while (pool.expects_more or delivered < begun) and not stop.is_set():
                has_room = begun - delivered + finished.qsize() < _AHEAD * self.count
                if takes := pool.expects_more and has_room and len(jobs) <= self.count:
                    try:
                        jobs[str(begun)] = partial(_pickled, next(tasks))
                        pool.waiting.append(str(begun))
                        begun += 1
                    except StopIteration:
                        pool.expects_more = False
                    except VSRError as error:
                        pool.expects_more = False
                        fault = error
                pool.step(0 if takes else _POLL_SECONDS)
                while delivered < begun and str(delivered) not in jobs:
                    finished.put(spool.files.pop(str(delivered)))
                    delivered += 1
                if str(delivered) in pool.failures:
                    raise VSRError(pool.failures[str(delivered)])
        finally:
            pool.close()
        if fault:
            raise fault


def _pickled(task: Task[Result]) -> Iterator[bytes]:
    """Run a task; yield its pickled results in at least one chunk."""
    chunk: list[bytes] = []
    for result in task():
        chunk.append(pickle.dumps(result, pickle.HIGHEST_PROTOCOL))
        if sum(map(len, chunk)) >= _CHUNK_BYTES:
            yield b"".join(chunk)
            chunk.clear()
    yield b"".join(chunk)


class _Spool:
    """A `Sink` that writes each task's chunks to a file, and removes finished tasks from `jobs`."""

    def __init__(self, jobs: dict[str, Task[bytes]]) -> None:
        self._jobs = jobs
        self.files: dict[str, IO[bytes]] = {}

    def receive(self, clip: str, value: bytes) -> int:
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
        del self._jobs[clip]

    def drop(self, clip: str) -> None:
        self.files.pop(clip, None)


class _Notes(Progress):
    """Shows only the pool's notes, since the caller counts the results."""

    def clip(self) -> None:
        pass

    def frames(self, count: int) -> None:
        pass

    def note(self, text: str) -> None:
        print(f"--cluster: {text}.", file=sys.stderr, flush=True)

"""The Ray actor of a pool, which runs one worker and streams or writes its results."""

from __future__ import annotations

import itertools
import os
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager, nullcontext, suppress
from dataclasses import dataclass
from pathlib import Path

import ray

from pipelines.runtime.ray.driver import Driver
from pipelines.runtime.ray.gpus import cores_beside_gpu
from pipelines.runtime.resources import device_here
from pipelines.runtime.workers import Worker
from pipelines.support.console.progress import listening
from pipelines.support.disk.atomic import write
from pipelines.support.errors import VSRError
from pipelines.support.machine import numerics
from pipelines.support.machine.cpu import importing_torch, prepare_process

COUNT_SECONDS = 1.0
"""The interval at which actors write their clip's frame count, and the driver reads it."""

_CALL_SECONDS = 0.25
"""Quick clips share a call of about this duration, since a call costs as much as a tiny clip."""


@dataclass(frozen=True)
class Direct[Job, Result]:
    """Lets workers with access to the driver's disk write clips there instead of streaming them.

    Such a worker returns one small result per clip.

    Args:
        folder: the absolute path of a new folder on the driver that no other run uses. A worker has
            access if it finds the folder, owns it and may write to it. The pool also keeps
            `*.count` files there; see `_Count`.
        factory: builds the function that replaces the pool's worker and takes a clip's name and
            job; must be picklable.
    """

    folder: Path
    factory: Callable[[], Callable[[str, Job], Result]]

    def reached(self) -> bool:
        """Whether this process owns the folder and may write to it.

        Ownership matters because the driver could not move another user's files.
        """
        return os.access(self.folder, os.W_OK) and self.folder.stat().st_uid == os.geteuid()


class _Count:
    """A progress listener that writes a clip's frame count to a file on the driver's node.

    A file is needed because a worker cannot yield progress from inside a network.
    """

    def __init__(self, path: Path, driver: Driver) -> None:
        self._path, self._driver = path, driver
        self._frames = 0
        self._noted = time.monotonic()

    def __call__(self, frames: int) -> None:
        self._frames = max(self._frames, frames)
        if time.monotonic() - self._noted >= COUNT_SECONDS:
            # A full disk or a lost driver is reported when the clip's results are written.
            with suppress(OSError, VSRError):
                self._driver.call(write, self._path, str(self._frames).encode(), durable=False)
            self._noted = time.monotonic()


class Actor[Job, Result]:
    """A Ray actor that runs one worker.

    The worker is built with the first clip, so an error in building it is reported like any other.
    """

    def __init__(
        self,
        factory: Callable[[], Worker[Job, Result]],
        direct: Direct[Job, Result] | None,
        driver: Driver,
        cores: int,
    ) -> None:
        prepare_process()  # a node that the user started lacks the driver's environment
        with importing_torch():
            numerics.configure_inference()
        if (cores := max(cores, cores_beside_gpu())) > 1:
            from models.native import routine

            routine.add_threads(cores - 1)  # native code gives the same bits on any thread count
        self._refusal: VSRError | None = None
        try:
            driver.join()
        except VSRError as error:  # raised here, it would pass for a crash of the actor
            self._refusal = error
        self._factory, self._direct, self._driver = factory, direct, driver
        self._worker: Worker[Job, Result] | None = None
        self._writer: Callable[[str, Job], Result] | None = None

    def started(self) -> bool:
        """Return whether this actor can use `write`. The call completes once the actor runs."""
        return self._direct is not None and self._direct.reached()

    def stream(self, job: Job, attempt: int) -> Iterator[Result]:
        """Process one clip, and yield its results to the driver.

        `attempt` is the number that names the attempt's `count_file`.
        """
        if self._worker is None:
            self._check_ready()
            self._worker = self._factory()
        with self._count_frames(attempt):
            yield from self._worker(job)

    def write(self, clip: str, job: Job, attempt: int, more: Mapping[str, Job]) -> list[Result]:
        """Process clips, write them to the driver's disk, and return one result for each.

        This is not a generator, because a stream of one result costs the driver twice as much time
        as a plain call.

        Args:
            clip, job: the name and job of the first clip, which is always processed.
            attempt: the number that names the attempt's `count_file`.
            more: the jobs of further clips, by name. They are processed in order until one fails or
                `_CALL_SECONDS` have passed. The pool queues the rest again.
        """
        assert self._direct is not None
        if self._writer is None:
            self._check_ready()
            self._writer = self._direct.factory()
        end = time.monotonic() + _CALL_SECONDS
        with self._count_frames(attempt):
            results = [self._writer(clip, job)]
        with suppress(Exception):  # that clip is the first of a later call, which reports its error
            for other in itertools.takewhile(lambda _: time.monotonic() < end, more):
                results.append(self._writer(other, more[other]))
        return results

    def _count_frames(self, attempt: int) -> AbstractContextManager[None]:
        return (
            listening(_Count(count_file(self._direct.folder, attempt), self._driver))
            if self._direct
            else nullcontext()
        )

    def _check_ready(self) -> None:
        if self._refusal:
            raise self._refusal
        if ray.get_gpu_ids():
            device_here()  # explains a GPU that PyTorch cannot use


def count_file(folder: Path, attempt: int) -> Path:
    """The file in which an actor reports how many frames the attempt with this number has made."""
    return folder / f"{attempt}.count"

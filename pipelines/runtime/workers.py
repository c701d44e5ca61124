"""Workers, which process one clip at a time, and a runner for them in the current process.

`ray/pool.py` runs them on a cluster.
"""

from __future__ import annotations

import logging
import traceback
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass
from functools import cache
from typing import Protocol

from pipelines.runtime import ledger
from pipelines.runtime.resources import cores, parallel_stages
from pipelines.support import settings
from pipelines.support.console.progress import Progress, listening
from pipelines.support.errors import VSRError, mistake
from pipelines.support.machine.cpu import importing_torch, prepare_process
from pipelines.support.machine.numerics import one_thread

log = logging.getLogger(__name__)


type Worker[Job, Result] = Callable[[Job], Iterator[Result]]
"""A function that processes one clip's job and yields results as they become ready."""


@dataclass(frozen=True)
class SizedTask[Result]:
    """A task for `ray.ordered.Workers.chain` that states the size of its results.

    The size lets `chain` limit the disk space of waiting results. Such a task can also continue
    from a state that the task before it returned.

    Attributes:
        run: yields the results. It is picklable. A generator may return a state for the next task.
        nbytes: the size of all its results.
        continues: whether `run` takes the state that the task before it returned.
    """

    run: Callable[..., Iterator[Result]]
    nbytes: int = 0
    continues: bool = False

    def __call__(self, *state: object) -> Iterator[Result]:
        return self.run(*state)


class Sink[Received](Protocol):
    """Receives the workers' results on the driver."""

    def receive(self, clip: str, value: Received) -> int:
        """Take one result of a clip, and return the number of frames in it."""
        ...

    def done(self, clip: str) -> None:
        """Mark a clip as finished: all of its results have been received."""
        ...

    def drop(self, clip: str) -> None:
        """Discard the results of a clip that failed or will be retried."""
        ...


def run_here[Job, Result](
    jobs: Mapping[str, Job],
    factory: Callable[[], Worker[Job, Result]],
    sink: Sink[Result],
    *,
    label: str,
    lengths: Mapping[str, int] | None = None,
    native: bool = False,
    ahead: bool = False,
) -> None:
    """Like `pool.run`, but processes every clip in this process, without Ray.

    With `ahead`, several clips are processed at a time in threads. Their results wait in memory, so
    they must be small. See `pool.run` for the other arguments, and for the errors.
    """
    if not jobs:
        return
    prepare_process()
    failures: dict[str, str] = {}
    share = 1 if ledger.is_trial() else max(1, cores() // parallel_stages())
    futures: dict[str, Future[list[Result]]] = {}

    @cache
    def worker() -> Worker[Job, Result]:
        with importing_torch():
            if native:
                from models.native import routine

                stack.callback(routine.add_threads, 0)
                routine.add_threads(share - 1)
            return factory()

    def results(clip: str) -> Iterator[Result]:
        try:
            yield from futures[clip].result() if futures else worker()(jobs[clip])
        except Exception as error:
            # A worker's error fails one clip; the sink's `OSError` (a full disk) ends the stage.
            raise VSRError(reason(error, traceback.format_exc())) from error

    def run_in_thread(job: Job) -> list[Result]:
        return list(factory()(job))

    frames = None
    if lengths:
        frames = sum(lengths[clip] for clip in jobs)
    with one_thread(), ExitStack() as stack, Progress(label, len(jobs), frames) as progress:
        if ahead and share > 1 and not settings.IN_PROCESS.get():
            threads = ThreadPoolExecutor(share)
            stack.callback(threads.shutdown, cancel_futures=True)
            for clip, job in jobs.items():
                futures[clip] = threads.submit(run_in_thread, job)
        for clip in jobs:
            count = ClipCount(progress, (lengths or {}).get(clip))
            received = 0
            try:
                with listening(count.reach):
                    for value in results(clip):
                        received += sink.receive(clip, value)
                        count.reach(received)
            except VSRError as error:
                sink.drop(clip)
                count.drop()
                failures[clip] = str(error)
            else:
                sink.done(clip)
                count.finish(received)
    if failures:
        raise failed(label, failures, len(jobs))
    ledger.add_clips(progress.finished)


class ClipCount:
    """Tracks one clip's contribution to a `Progress`. `length` is its frame count, if known."""

    def __init__(self, progress: Progress, length: int | None) -> None:
        self._progress, self._length, self._shown = progress, length, 0

    def reach(self, frames: int) -> None:
        """Raise the clip's count of finished frames to `frames`, at most to its length."""
        frames = frames if self._length is None else min(frames, self._length)
        if frames > self._shown:
            self._show(frames)

    def finish(self, received: int) -> None:
        """Count the clip as finished, with its length or, if unknown, with `received` frames."""
        self._show(received if self._length is None else self._length)
        self._progress.clip()

    def drop(self) -> None:
        """Reset the frame count of a clip that failed or will be retried."""
        self._show(0)

    def _show(self, frames: int) -> None:
        self._progress.frames(frames - self._shown)
        self._shown = frames


def reason(error: Exception, trace: str) -> str:
    """Say in one line why a worker failed, and log its traceback `trace` for debugging."""
    log.debug("a worker failed:\n%s", trace)
    return str(error) if isinstance(error, VSRError) else mistake(error, trace)


def failed(label: str, failures: Mapping[str, str], total: int) -> VSRError:
    """Build the error that lists the failed clips of a stage.

    Args:
        label: the prefix of the message, as in the progress lines.
        failures: the reason for each failed clip, by its name.
        total: the number of all clips, failed or finished.
    """
    finished = f"{total - len(failures)} of {total} finished"
    if len(set(failures.values())) == 1:
        clip, why = next(iter(failures.items()))
        which = f"clip {clip!r}" if len(failures) == 1 else f"{len(failures)} clips"
        return VSRError(f"{label}: {which} failed ({finished}): {why}")
    reasons = "\n".join(f"  {clip}: {why}" for clip, why in sorted(failures.items()))
    return VSRError(f"{label}: {len(failures)} clips failed ({finished}):\n{reasons}")

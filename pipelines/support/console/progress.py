"""Progress of clips and frames: a bar on a terminal, otherwise a line every few seconds."""

from __future__ import annotations

import sys
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from threading import Event, Thread
from types import TracebackType

from humanize import naturalsize
from rich.console import Console
from rich.progress import BarColumn, TextColumn, TimeElapsedColumn
from rich.progress import Progress as Bar

from pipelines.support import settings
from pipelines.support.console import status

_INTERVAL = 5.0
"""Minimum seconds between lines. Long runs wait a twentieth of the elapsed time, for short logs."""

_listeners: list[Callable[[int], None]] = []


class Progress:
    """Shows how many clips and frames of a task are finished; use it as a context manager.

    Args:
        label: the name of the task, e.g. `degrade parallax bi_x4`.
        clips: the total number of clips.
        frames: the total number of frames, if known, from which the remaining time is estimated.
    """

    def __init__(self, label: str, clips: int, frames: int | None = None) -> None:
        self._label, self._clips, self._total = label, clips, frames
        self._done = self._frames = self._earlier = 0
        self.finished: list[tuple[float, int]] = []
        """For each finished clip, the seconds and frames up to then."""
        self._start = time.monotonic()
        self._ended = Event()
        # A label may contain a file name with brackets, which rich would read as markup.
        columns = (
            TextColumn("{task.description}", markup=False),
            BarColumn(),
            TextColumn("{task.fields[counts]}"),
        )
        tail = (TimeElapsedColumn(), TextColumn("{task.fields[left]}"))
        # Under `vsr debug`, a bar would hide the debugger's prompt, and lines would interrupt it.
        self._is_quiet = settings.DEBUG.get() and settings.IN_PROCESS.get()
        self._bar: Bar | None = None
        if sys.stderr.isatty() and not self._is_quiet:
            self._bar = Bar(*columns, *tail, console=Console(file=sys.stderr))

    def __enter__(self) -> Progress:
        if self._bar:
            self._bar.start()
            self._task = self._bar.add_task(
                self._label, total=self._total or self._clips, counts=self._counts(), left=""
            )
        elif not self._is_quiet:
            Thread(target=self._print_regularly, daemon=True).start()
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        self._ended.set()
        if self._bar:
            self._bar.stop()
        elif error is None:
            self._print()

    def clip(self) -> None:
        """Count a finished clip."""
        self._done += 1
        self.finished.append((time.monotonic() - self._start, self._frames))
        self._update()

    def frames(self, count: int) -> None:
        """Count finished frames."""
        self._frames += count
        self._update()

    def earlier(self, count: int) -> None:
        """Count frames that an earlier run finished, leaving them out of the speed estimate."""
        self._earlier += count
        self.frames(count)

    def counted[Item](self, items: Iterable[Item]) -> Iterator[Item]:
        """Pass the items through, counting each as one finished frame."""
        for item in items:
            yield item
            self.frames(1)

    def note(self, text: str) -> None:
        """Print a message on a line of its own."""
        if self._bar:
            self._bar.console.print(f"{self._label}: {text}", markup=False, highlight=False)
        else:
            print(f"{self._label}: {text}", file=sys.stderr, flush=True)

    def _update(self) -> None:
        if self._bar:
            completed = self._frames if self._total else self._done
            self._bar.update(
                self._task, completed=completed, counts=self._counts(), left=self._left()
            )

    def _counts(self) -> str:
        of_all = f"/{self._total}" if self._total else ""
        return f"{self._done}/{self._clips} clips, {self._frames}{of_all} frames"

    def _seconds_left(self) -> float | None:
        """The remaining time at the average speed so far; None if unknown."""
        new_frames = self._frames - self._earlier
        if not self._total or not 0 < new_frames < self._total - self._earlier:
            return None
        elapsed = time.monotonic() - self._start
        return elapsed * (self._total - self._frames) / new_frames

    def _left(self) -> str:
        """The remaining time as text; empty if unknown."""
        seconds = self._seconds_left()
        return "" if seconds is None else f"{format_clock(seconds)} left"

    def _print_regularly(self) -> None:
        while not self._ended.wait(max(_INTERVAL, (time.monotonic() - self._start) / 20)):
            self._print()

    def _print(self) -> None:
        seconds = time.monotonic() - self._start
        line = f"{self._label}: {self._counts()}, {seconds:.0f} s"
        if left := self._left():
            line += f"  {left}"
        print(status.attach(line, self._status(seconds)), file=sys.stderr, flush=True)

    def _status(self, seconds: float) -> status.Status:
        summary = f"{self._done}/{self._clips} clips, {self._frames} frames"
        if self._frames and round(seconds):
            summary += f", {self._frames / seconds:.1f} frames/s"
        done = self._done / max(1, self._clips)
        return status.Status(done=done, seconds_left=self._seconds_left(), summary=summary)


class Download(Progress):
    """The progress of one file, whose bytes are counted as `frames`."""

    def _counts(self) -> str:
        of_all = f" of {naturalsize(self._total)}" if self._total else ""
        return naturalsize(self._frames) + of_all

    def _status(self, seconds: float) -> status.Status:
        return status.Status()  # it says nothing about the progress of the stage that downloads


def made(frames: int) -> None:
    """Report that `frames` frames of the current clip are computed, even if not yet returned.

    Several parts of the code may report the same frames; the highest number counts. Does nothing
    outside a `listening` block.
    """
    for listener in _listeners:
        listener(frames)


@contextmanager
def listening(listener: Callable[[int], None]) -> Iterator[None]:
    """During the block, call `listener` with every frame count that is reported to `made`."""
    _listeners.append(listener)
    try:
        yield
    finally:
        _listeners.remove(listener)


def format_clock(seconds: float) -> str:
    """Format a duration, e.g. as `0:09` or `1:02:03`."""
    minutes, rest = divmod(round(seconds), 60)
    return (
        f"{minutes}:{rest:02d}"
        if minutes < 60
        else f"{minutes // 60}:{minutes % 60:02d}:{rest:02d}"
    )


def format_duration(seconds: float) -> str:
    """A rounded duration such as `40 s`, `25 min`, `1 h 10 min` or `12 days`.

    humanize calls 90 minutes either "2 hours" or "1 hour and 30 minutes", which is too rough for an
    estimate, or too long for a line of progress.
    """
    if seconds < 60:
        return f"{seconds:.0f} s"
    hours, minutes = divmod(round(seconds / 60), 60)
    if hours >= 100:
        return f"{hours / 24:,.0f} days"
    if not hours:
        return f"{minutes} min"
    return f"{hours} h {minutes} min" if minutes else f"{hours} h"

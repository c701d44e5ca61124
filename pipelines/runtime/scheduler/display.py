"""The progress display of `vsr repro`: a live table on a terminal, plain lines elsewhere.

Stages attach data to the lines that report progress, reused work or an error
(`support/console/status.py`). The display shows the latest progress line of each running stage, and
a stage's final line as its result. All other lines are passed through.
"""

from __future__ import annotations

import re
import sys
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass
from types import TracebackType
from typing import TextIO

from rich.console import Console, Group, RenderableType
from rich.live import Live
from rich.progress_bar import ProgressBar
from rich.table import Table
from rich.text import Text

from pipelines.runtime.dvc.stage_graph import Graph
from pipelines.runtime.scheduler.plan import Times, duration
from pipelines.support.console import status
from pipelines.support.console.progress import format_clock, format_duration

SUMMARY_SECONDS = 60.0
"""Seconds between the summaries of `LineDisplay`."""
CACHED = " is cached - skipping run"
"""DVC's message when it restores a stage from its run cache. Such a run is not timed."""


@dataclass
class RunningStage:
    """The state of a running stage. Times are readings of the display's clock, in seconds.

    Args:
        began: when it started.
        progress: from 0 to 1, if known.
        ends: when it ends by its own estimate.
        last_line: the last line that it printed, or that line's summary.
        is_progress: whether that line only reports progress.
        reused: whether it took finished work, so that its time says nothing about the next run.
        stepping: the seconds of all steps of a training, at its last speed.
        error: the last error that it reported, which names its log.
    """

    began: float
    progress: float | None = None
    ends: float | None = None
    last_line: str = ""
    is_progress: bool = False
    reused: bool = False
    stepping: float | None = None
    error: str = ""

    def update(self, line: str, now: float) -> None:
        """Record an output line, and the facts in its status if it has one."""
        text, reported = status.detach(line)
        self.last_line = text
        self.is_progress = False
        if reported is None:
            return
        self.reused |= reported.reused
        if reported.error is not None:
            self.error = reported.error  # kept apart, because DVC prints more lines after it
        if reported.done is None:
            return
        self.is_progress = True
        self.last_line = reported.summary or text
        self.progress = reported.done
        self.stepping = reported.stepping or self.stepping
        self.ends = None if reported.seconds_left is None else now + reported.seconds_left

    def remaining(self, now: float, expected: float | None) -> float | None:
        """Estimate the seconds left, or return None if nothing is known.

        Uses the stage's own estimate, else its progress, else its `expected` total duration.
        """
        elapsed = now - self.began
        if self.ends is not None:
            return max(0.0, self.ends - now)
        if self.progress:
            return elapsed * (1 - self.progress) / self.progress
        return None if expected is None else max(0.0, expected - elapsed)


class LineDisplay:
    """Prints a line when a stage ends, and a summary every minute.

    Args:
        graph: the dependencies of every stage.
        todo: the stages that will run.
        times: the durations of earlier runs; new durations are recorded in it.
        jobs: how many stages run at a time.
        out: the stream to print to; standard output by default.
        clock: returns the current time in seconds.

    Attributes:
        failures: why each failed stage ended: its error, or its last line if it reported none.
    """

    def __init__(
        self,
        graph: Graph,
        todo: set[str],
        times: Times,
        jobs: int,
        out: TextIO | None = None,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        self._graph = graph
        self._times = times
        self._jobs = jobs
        self._out = out
        self._clock = clock
        self._todo = frozenset(todo)
        self._waiting = set(todo)
        self._count = len(todo)
        self.failures: dict[str, str] = {}
        self._expected = times.expected(todo)
        self._running: dict[str, RunningStage] = {}
        self._lock = threading.Lock()  # the output of each stage is read by its own thread
        self._last_summary = clock()

    def __enter__(self) -> LineDisplay:
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        pass

    def start(self, stage: str) -> None:
        """Mark a stage as running, and show that it has started."""
        with self._lock:
            self._waiting.discard(stage)
            self._running[stage] = RunningStage(self._clock())
            self._show_start(stage)

    def line(self, stage: str, line: str) -> None:
        """Record a stage's output line, and print its previous line unless that was progress.

        An urgent line is printed at once, and not recorded.
        """
        text, reported = status.detach(line)
        with self._lock:
            if reported is not None and reported.is_urgent:
                self._print(f"[{stage}] {text}")
                return
            row = self._running[stage]
            is_progress = reported is not None and reported.done is not None
            if row.is_progress and row.stepping and row.progress == 1 and not is_progress:
                # A training's last step has its loss and score, which a remark must not hide.
                self._print(f"[{stage}] {row.last_line}")
            self._print_last_line(stage)
            row.update(line, self._clock())

    def error(self, stage: str, reason: str) -> None:
        """Record an error that `vsr repro` itself met for a stage, such as a failed download."""
        self.line(stage, f"error: {reason}")
        with self._lock:
            self._running[stage].error = reason

    def end(self, stage: str, succeeded: bool) -> None:
        """Show that a stage has ended, and record its duration if it ran successfully."""
        with self._lock:
            row = self._running[stage]
            seconds = self._clock() - row.began
            if succeeded and CACHED not in row.last_line and not row.reused:
                self._times.record(stage, seconds, row.stepping)
                # The new duration also changes the estimates for other stages of this kind.
                self._expected = self._times.expected(self._todo)
            if not succeeded:
                self._print_last_line(stage)
                self.failures[stage] = row.error or row.last_line
            del self._running[stage]
            self._show_end(stage, succeeded, seconds, row.last_line if succeeded else "")

    def tick(self) -> None:
        """Print a summary of the running stages if one is due. Call this about once a second."""
        if self._running and self._clock() - self._last_summary >= SUMMARY_SECONDS:
            with self._lock:
                self._last_summary = self._clock()
                rows = [
                    f"{stage} ({_shorten(stage, row.last_line) or 'no output yet'})"
                    for stage, row in self._running.items()
                ]
                self._print(f"{self._summary()}; running: {', '.join(rows)}")

    def _print_last_line(self, stage: str) -> None:
        """Print a stage's latest line, unless it only reports progress.

        The line was held back because it might have been the stage's final line, its result.
        """
        row = self._running[stage]
        if row.last_line and not row.is_progress:
            self._print(f"[{stage}] {row.last_line}")

    def _show_start(self, stage: str) -> None:
        """Show that a stage has started. Plain lines leave this out; `TableDisplay` redraws."""

    def _show_end(self, stage: str, succeeded: bool, seconds: float, result: str) -> None:
        result = f": {_shorten(stage, result)}" if result else ""
        outcome = "done" if succeeded else "failed"
        count = f"{self._ended_count} of {self._count}"
        self._print(f"[{stage}] {outcome} in {format_clock(seconds)} ({count}){result}")

    def _print(self, line: str) -> None:
        print(line, file=self._out, flush=True)

    @property
    def _ended_count(self) -> int:
        """The number of stages that have ended, including failed ones."""
        return self._count - len(self._waiting) - len(self._running)

    def _summary(self) -> str:
        failed = f", {len(self.failures)} failed" if self.failures else ""
        waiting = f"{len(self._waiting)} waiting"
        return f"{self._ended_count} of {self._count} done{failed}, {waiting}{self._time_left()}"

    def _time_left(self) -> str:
        """The summary's suffix, such as `, about 5 min left`; empty without a useful estimate."""
        now = self._clock()
        running = {
            stage: row.remaining(now, self._expected.get(stage))
            for stage, row in self._running.items()
        }
        known = {stage: seconds for stage, seconds in running.items() if seconds is not None}
        known |= {
            stage: self._expected[stage] for stage in self._waiting if stage in self._expected
        }
        seconds = duration(self._graph, known, self._jobs) if known else 0.0
        complete = len(known) == len(self._waiting) + len(self._running)
        # A short estimate says little if some stages have none.
        if round(seconds) == 0 or (not complete and seconds < 60):
            return ""
        return f", {'about' if complete else 'more than'} {format_duration(seconds)} left"


class TableDisplay(LineDisplay):
    """Draws a live table of the running stages, and prints a line above it when a stage ends."""

    def __init__(
        self,
        graph: Graph,
        todo: set[str],
        times: Times,
        jobs: int,
        console: Console,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        super().__init__(graph, todo, times, jobs, clock=clock)
        self._console = console
        self._live = Live(console=console, auto_refresh=False, transient=True)

    def __enter__(self) -> LineDisplay:
        self._live.start()
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        self._live.stop()

    def tick(self) -> None:
        """Redraw the table."""
        with self._lock:
            self._live.update(self._table(), refresh=True)

    def _show_start(self, stage: str) -> None:
        self._live.update(self._table(), refresh=True)

    def _show_end(self, stage: str, succeeded: bool, seconds: float, result: str) -> None:
        mark = ("✓ ", "green") if succeeded else ("✗ ", "bold red")
        line = Text.assemble(mark, f"{stage}  ", (format_clock(seconds), "cyan"))
        room = self._console.width - line.cell_len - 2
        short = Text(_shorten(stage, result), style="dim")
        if short.cell_len > room > 20:
            short.truncate(room, overflow="ellipsis")
        self._console.print(
            line.append("  ").append(short) if room > 20 else line,
            no_wrap=True,
            overflow="ignore",
            crop=False,
        )
        self._live.update(self._table(), refresh=True)

    def _print(self, line: str) -> None:
        self._console.print(line, markup=False, highlight=False, soft_wrap=True)

    def _table(self) -> Group:
        now = self._clock()
        rows: list[RenderableType] = []
        for stage, row in self._running.items():
            remaining = row.remaining(now, self._expected.get(stage))
            times = format_clock(now - row.began) + (
                "" if remaining is None else f", {format_clock(remaining)} left"
            )
            gap = self._console.width - len(stage) - len(times)
            below = Table.grid(padding=(0, 1))
            below.add_column(width=20)
            below.add_column(no_wrap=True, overflow="ellipsis")
            bar = ProgressBar(
                total=1,
                completed=row.progress or 0,
                pulse=row.progress is None,
                width=20,
                animation_time=now,
            )
            below.add_row(bar, Text(_shorten(stage, row.last_line), style="dim"))
            rows += [Text.assemble((stage, "bold"), " " * max(1, gap), times, no_wrap=True), below]
        return Group(*rows, Text(self._summary(), style="bold", no_wrap=True, overflow="ellipsis"))


def display(graph: Graph, todo: set[str], times: Times, jobs: int) -> LineDisplay:
    """Create a `TableDisplay` if standard output is a terminal, otherwise a `LineDisplay`."""
    console = Console()
    plain = not console.is_terminal or console.is_dumb_terminal or not sys.stdout.isatty()
    return (
        LineDisplay(graph, todo, times, jobs)
        if plain
        else TableDisplay(graph, todo, times, jobs, console)
    )


def _shorten(stage: str, line: str) -> str:
    """Drop the label of a stage's output line if it only repeats the stage's name."""
    label, colon, rest = line.partition(": ")
    parts = re.split(r"[@_-]", stage)
    text = rest if colon and set(re.split(r"[ _]", label)) <= set(parts) else line
    return " ".join(text.split())

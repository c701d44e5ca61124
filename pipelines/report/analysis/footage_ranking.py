"""Ranks methods for the user's own footage, under the recipe that reproduces its degradation."""

from __future__ import annotations

import math
import textwrap
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from humanize import natural_list
from rich.console import Group, RenderableType
from rich.table import Table
from rich.text import Text

from pipelines.degradations.estimation import severity
from pipelines.degradations.estimation.severity import Severity
from pipelines.evaluation.results import Cell, Timing
from pipelines.params import Diagnosed, Params, Step
from pipelines.report.analysis import answer, facts, samples, tables, titles
from pipelines.report.analysis.lineup import Lineup


@dataclass(frozen=True)
class Clip:
    """The size and estimated degradation of a user's clip, or of the degraded test clips.

    The fields are those of `params.Diagnosed`. For a user's clip, `distance` is how far the
    degradation of the test clips is from its own; `DISTANCE` explains the unit.
    """

    name: str
    size: tuple[int, int]
    blur: float | None
    noise: float | None
    crf: float | None
    distance: float | None = None

    def cells(self) -> tuple[str, ...]:
        """Format the clip as a table row under `CLIP_COLUMNS`, with `–` for unknown values."""
        blur = _number(self.blur, ".2f")
        noise = _number(self.noise, ".1f")
        crf = _number(self.crf, "g")
        distance = (
            "" if self.distance is None else f"{self.distance:.1f}, {severity.near(self.distance)}"
        )
        return self.name, _size(self.size), blur, noise, crf, distance


CLIP_COLUMNS = ("Clip", "Size", "Blur, σ in pixels", "Noise, σ in levels", "CRF", "Distance")
"""The headings of `Clip.cells`."""

DISTANCE = (
    "Distance: how far the degraded test clips are from yours; "
    "1 is twice the blur or noise, or half the bit rate."
)
"""The legend of the column "Distance"."""


@dataclass(frozen=True)
class Footage:
    """The ranking of methods on one test pair of a suite that was made for the user's footage.

    `found` is the ranking, `clips` describes the user's clips, and `corpus` the degraded test
    clips.
    """

    suite: str
    found: answer.Answer
    clips: tuple[Clip, ...]
    corpus: Clip | None

    @property
    def title(self) -> str:
        return f"For your footage: {self.suite}"

    def sentence(self) -> str:
        """Name the best method for the footage, and any that are not significantly worse."""
        ranking = self.found
        names = ", ".join(clip.name for clip in self.clips)
        value = f"{ranking.metric.write(ranking.best.value)} {ranking.metric.unit}"
        significance = (
            f"Its lead over {natural_list([*ranking.level])} is not significant"
            if ranking.level
            else "No other method is as good"
        )
        return (
            f"For footage like {names}, {ranking.best.named} is best, "
            f"with {value} on {ranking.pair.label}. {significance}. "
            f"{ranking.advice() or ranking.undecided()}"
        ).rstrip()

    @property
    def columns(self) -> tuple[str, ...]:
        """The headings of `rows`."""
        return (
            "Method",
            f"{self.found.metric.label}, {self.found.metric.unit}",
            "Behind the best",
            "Time per frame",
            "Delay",
        )

    def rows(self) -> Iterator[tuple[str, ...]]:
        """Yield a table row of text for each method, best first, under `columns`."""
        metric = self.found.metric
        tied = self.found.level
        for contender in self.found.ranked:
            behind = answer.gained(metric, contender.behind) if contender.behind else "best"
            timing = contender.cell.timing
            times = (
                (facts.duration(timing.seconds_per_frame), facts.duration(timing.delay))
                if timing
                else ("–", "–")
            )
            yield (
                titles.with_key(contender.title, contender.label),
                metric.write(contender.value),
                behind + (", not significant" if contender.method in tied else ""),
                *times,
            )

    def clip_rows(self) -> Iterator[tuple[str, ...]]:
        """Yield a table row for each user clip and for the test clips, under `CLIP_COLUMNS`."""
        return (clip.cells() for clip in (*self.clips, self.corpus) if clip)

    def about_time(self) -> str:
        """Say on what hardware and frame size the methods were timed.

        If the user's frames have another size, the text estimates how much longer they take.
        """
        timings = [
            contender.cell.timing for contender in self.found.ranked if contender.cell.timing
        ]
        if not timings:
            return "Times were not measured."
        place = timings[0].place
        lr = timings[0].lr
        user_size = _largest(self.clips)
        text = f"Times were measured on {place}, with frames of {_size(lr)}"
        if lr == user_size:
            return f"{text}, the size of your footage."
        ratio = facts.human(user_size[0] * user_size[1] / (lr[0] * lr[1]))
        return (
            f"{text}. Yours of {_size(user_size)} have {ratio} times as many pixels, "
            f"and take about {ratio} times as long."
        )


def answers(params: Params, cells: Sequence[Cell]) -> list[Footage]:
    """Rank the methods on each test pair of the suites that were made for the user's footage.

    Pairs with results of fewer than two methods are left out.
    """
    rankings = []
    entrants = Lineup(params)
    for key, suite in params.suites.items():
        if not suite.footage:
            continue
        size = _largest(suite.footage.values())
        for pair in tables.tested_pairs(params):
            if pair.corpus not in suite.corpora or pair.degradation not in suite.degradations:
                continue
            pair_cells = tables.on_pair(cells, pair)
            timed = [
                cell.model_copy(update={"timing": _timing(cell, cells, size)})
                for cell in pair_cells
            ]
            found = answer.answers(entrants, [pair], suite.methods, timed, suite.metrics[0])
            if found:
                reached = reproduced(pair_cells, params.recipes.get(pair.degradation, []))
                clips = tuple(_clip(name, clip, reached) for name, clip in suite.footage.items())
                test_clips = _test_clips(pair, pair_cells, reached)
                rankings.append(Footage(key, found[0], clips, test_clips))
    return rankings


def _test_clips(pair: tables.Pair, cells: Sequence[Cell], reached: Severity | None) -> Clip | None:
    """Describe a pair's degraded test clips as a `Clip`; None if their size or severity is unknown.

    `reached` is how strongly they are degraded, from `reproduced`.
    """
    size = next((cell.lr for cell in cells if cell.lr), None)
    if reached is None or size is None:
        return None
    return Clip(pair.label, size, reached.blur, reached.noise, reached.crf)


def terminal(one: Footage, width: int) -> Group:
    """Render the ranking for the user's footage for a terminal of the given width."""
    parts: list[RenderableType] = [Text(one.title, style="bold"), _table(one.columns, one.rows())]
    for text in one.sentence(), one.about_time():
        parts += map(Text, textwrap.wrap(text, width))
    if one.corpus:
        parts += [_table(CLIP_COLUMNS, one.clip_rows()), *map(Text, textwrap.wrap(DISTANCE, width))]
    return Group(*parts)


def _table(columns: Sequence[str], rows: Iterable[Sequence[str]]) -> Table:
    table = Table(box=None, padding=(0, 2, 0, 0), pad_edge=False)
    for place, name in enumerate(columns):
        table.add_column(name, justify="right" if place else "left", overflow="fold")
    for row in rows:
        table.add_row(*map(Text, row))
    return table


def reproduced(cells: Iterable[Cell], recipe: Sequence[Step]) -> Severity | None:
    """Estimate how strongly a test pair is degraded, from the LR samples saved with its results.

    The estimate is made in the same way as for a user's clip.

    Args:
        cells: results on one test pair.
        recipe: the degradation's steps, which tell how the clips were compressed.
    """
    folders: dict[str, Path] = {}
    for cell in cells:  # all results on a pair have the same LR samples, if they have any
        folders = folders or cell.samples()
    frames = [samples.read(folder / "lr.png") for folder in folders.values()]
    return severity.of_degraded(frames, recipe)


def _timing(cell: Cell, cells: Iterable[Cell], size: tuple[int, int]) -> Timing | None:
    """Return a timing of the cell's method and degradation at LR size `size`, from any corpus.

    If there is none, return the cell's own timing.
    """
    known = (
        other.timing
        for other in cells
        if (other.method, other.degradation) == (cell.method, cell.degradation)
    )
    return next((timing for timing in known if timing and timing.lr == size), cell.timing)


def _number(value: float | None, form: str) -> str:
    return "–" if value is None else format(value, form)


def _size(size: tuple[int, int]) -> str:
    """Format (height, width) as "width × height"."""
    return f"{size[1]} × {size[0]}"


def _largest(clips: Iterable[Clip | Diagnosed]) -> tuple[int, int]:
    """The (height, width) of the clip with the most pixels in a frame."""
    return max((clip.size for clip in clips), key=math.prod)


def _clip(name: str, diagnosed: Diagnosed, reached: Severity | None) -> Clip:
    """Describe a user's clip. `reached` is the severity of the test clips, for its `distance`."""
    distance = None
    if reached and diagnosed.blur is not None and diagnosed.noise is not None:
        distance = Severity(diagnosed.blur, diagnosed.noise, diagnosed.crf).distance(reached)
    return Clip(name, diagnosed.size, diagnosed.blur, diagnosed.noise, diagnosed.crf, distance)

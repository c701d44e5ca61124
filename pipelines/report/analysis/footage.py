"""The answer for the user's own footage: the methods ranked under the recipe that reproduces its degradation."""

from __future__ import annotations

import textwrap
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass

from rich.console import Group, RenderableType
from rich.table import Table
from rich.text import Text

from pipelines.diagnosis import compression, severity
from pipelines.diagnosis.severity import Severity
from pipelines.params import Diagnosed, Params, Step
from pipelines.report.analysis import answer, facts, samples, tables
from pipelines.report.analysis.statistics import replicates
from pipelines.results import Cell, Timing

METRIC = "psnr"


@dataclass(frozen=True)
class Clip:
    """The size and degradation of a clip; `distance` is how far the degraded corpus is from it."""

    name: str
    size: tuple[int, int]
    blur: float | None
    noise: float | None
    crf: float | None
    distance: float | None = None

    def cells(self) -> tuple[str, ...]:
        """The values as text, `–` where nothing can be told."""
        blur, noise, crf = (
            "–" if value is None else f"{value:{form}}"
            for value, form in ((self.blur, ".2f"), (self.noise, ".1f"), (self.crf, "g"))
        )
        away = (
            "" if self.distance is None else f"{self.distance:.1f}, {severity.near(self.distance)}"
        )
        return self.name, _size(self.size), blur, noise, crf, away


CLIP_COLUMNS = ("Clip", "Size", "Blur, σ in pixels", "Noise, σ in levels", "CRF", "Distance")
"""The headings of `Clip.cells`."""

DISTANCE = "Distance: how far the degraded test clips are from yours; 1 is twice the blur or noise, or half the bit rate."
"""What the last of them means."""


@dataclass(frozen=True)
class Footage:
    """What a suite answers for the clips that it was made for, on one test pair.

    `clips` are the user's, and `corpus` the degraded test clips.
    """

    suite: str
    found: answer.Answer
    clips: tuple[Clip, ...]
    corpus: Clip | None

    @property
    def title(self) -> str:
        return f"For your footage: {self.suite}"

    def sentence(self) -> str:
        """The method to take, and those that may be as good."""
        found, names = self.found, ", ".join(one.name for one in self.clips)
        value = f"{found.metric.write(found.best.value)} {found.metric.unit}"
        level = (
            f"Its lead over {answer.briefly(found.level)} is not significant"
            if found.level
            else "No other method is as good"
        )
        return f"For footage like {names}, {found.best.named} is best, with {value} on {found.pair.label}. {level}."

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
        """The ranked methods as text."""
        metric, level = self.found.metric, self.found.level
        for one in self.found.ranked:
            behind = answer.gained(metric, one.behind) if one.behind else "best"
            timing = one.cell.timing
            times = (
                (facts.duration(timing.seconds_per_frame), facts.duration(timing.delay))
                if timing
                else ("–", "–")
            )
            yield (
                one.label,
                metric.write(one.value),
                behind + (", not significant" if one.method in level else ""),
                *times,
            )

    def clip_rows(self) -> Iterator[tuple[str, ...]]:
        """The clips and the degraded corpus as text, under `CLIP_COLUMNS`."""
        return (one.cells() for one in (*self.clips, self.corpus) if one)

    def about_time(self) -> str:
        """Where and at which frame size the times were measured, and how that compares with the user's frames."""
        timings = [one.cell.timing for one in self.found.ranked if one.cell.timing]
        if not timings:
            return "Times were not measured."
        place, lr, own = timings[0].place, timings[0].lr, _largest(self.clips)
        said = f"Times were measured on {place}, with frames of {_size(lr)}"
        if lr == own:
            return f"{said}, the size of your footage."
        ratio = facts.human(own[0] * own[1] / (lr[0] * lr[1]))
        return f"{said}. Yours of {_size(own)} have {ratio} times as many pixels, and take about {ratio} times as long."


def answers(params: Params, cells: Sequence[Cell]) -> list[Footage]:
    """One for each test pair of a suite that was made for footage, as far as two methods have results."""
    found, repeated = [], replicates(params)
    for key, suite in params.suites.items():
        pairs = [
            pair
            for pair in tables.tested_pairs(params)
            if pair.corpus in suite.corpora and pair.degradation in suite.degradations
        ]
        for pair in pairs if suite.footage else []:
            here = [
                cell
                for cell in cells
                if (cell.corpus, cell.degradation) == (pair.corpus, pair.degradation)
            ]
            size = _largest(suite.footage.values())
            timed = [
                cell.model_copy(update={"timing": _timing(cell, cells, size)}) for cell in here
            ]
            for ranked in answer.answers([pair], suite.methods, timed, METRIC, replicates=repeated):
                made = reproduced(here, params.recipes.get(pair.degradation, []))
                clips = tuple(_clip(name, one, made) for name, one in suite.footage.items())
                lr = next((cell.lr for cell in here if cell.lr), None)
                corpus = (
                    Clip(pair.label, lr, made.blur, made.noise, made.crf) if made and lr else None
                )
                found.append(Footage(key, ranked, clips, corpus))
    return found


def terminal(one: Footage, width: int) -> Group:
    """The answer for a terminal of a width."""
    parts: list[RenderableType] = [Text(one.title, style="bold"), _table(one.columns, one.rows())]
    parts += [
        Text(line)
        for text in (one.sentence(), one.about_time())
        for line in textwrap.wrap(text, width)
    ]
    if one.corpus:
        parts += [_table(CLIP_COLUMNS, one.clip_rows()), *map(Text, textwrap.wrap(DISTANCE, width))]
    return Group(*parts)


def _table(columns: Sequence[str], rows: Iterable[Sequence[str]]) -> Table:
    drawn = Table(box=None, padding=(0, 2, 0, 0), pad_edge=False)
    for place, name in enumerate(columns):
        drawn.add_column(name, justify="right" if place else "left")
    for row in rows:
        drawn.add_row(*map(Text, row))
    return drawn


def reproduced(cells: Iterable[Cell], recipe: Sequence[Step]) -> Severity | None:
    """The severity of a degraded corpus, estimated as a clip's is, from the LR frames that its results keep.

    Args:
        cells: results on one test pair.
        recipe: of the degradation, which says how it was coded.
    """
    folders = next((found for cell in cells if (found := cell.samples())), {})
    return severity.of_degraded(
        [samples.read(folder / "lr.png") for folder in folders.values()], recipe
    )


def rate_factor(steps: Sequence[Step]) -> float | None:
    """x264's rate factor that all steps of a recipe amount to, see `compression.of_recipe`; None where none compresses."""
    return compression.of_recipe(steps)


def _timing(cell: Cell, cells: Iterable[Cell], size: tuple[int, int]) -> Timing | None:
    """The method's timing at a size under the degradation of a cell, from whichever corpus has it, else that on the corpus of the cell."""
    known = (
        other.timing
        for other in cells
        if (other.method, other.degradation) == (cell.method, cell.degradation)
    )
    return next((timing for timing in known if timing and timing.lr == size), cell.timing)


def _size(size: tuple[int, int]) -> str:
    """(height, width) as it is read."""
    return f"{size[1]} × {size[0]}"


def _largest(clips: Iterable[Clip | Diagnosed]) -> tuple[int, int]:
    return max((one.size for one in clips), key=lambda size: size[0] * size[1])


def _clip(name: str, one: Diagnosed, made: Severity | None) -> Clip:
    away = None
    if made and one.blur is not None and one.noise is not None:
        away = Severity(one.blur, one.noise, one.crf).distance(made)
    return Clip(name, one.size, one.blur, one.noise, one.crf, away)

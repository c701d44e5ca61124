"""The answer: the best method on each test pair, whether it is clearly the best, and its cost."""

from __future__ import annotations

import textwrap
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from statistics import fmean
from types import MappingProxyType

from rich.console import Group, RenderableType
from rich.table import Table
from rich.text import Text

from pipelines import metrics
from pipelines.params import Params, Unpaired
from pipelines.report.analysis import facts, tables, titles
from pipelines.report.analysis.overview import difference
from pipelines.report.analysis.statistics import LEVEL, Difference, Spread, spread
from pipelines.report.analysis.statistics import replicates as replicates_of
from pipelines.report.analysis.tables import Heading, Pair
from pipelines.results import Cell, Scores

QUESTION = "Which video super-resolution method is best for footage with a given degradation, and what does it cost?"


@dataclass(frozen=True)
class Contender:
    """A method on a test pair: its mean over the clips, and its differences from the reference method and from the best one, each None
    for that method itself. `seeds` is its spread over seeds, if it was trained several times; its values are then means over them."""

    method: str
    value: float
    gain: Difference | None
    behind: Difference | None
    cell: Cell
    seeds: Spread | None = None

    @property
    def label(self) -> str:
        """The name, and the number of seeds if there are several."""
        return f"{self.method} ({self.seeds.n} seeds)" if self.seeds else self.method

    @property
    def title(self) -> str:
        """Its name in papers, see `titles.title`."""
        return titles.title(self.cell)

    @property
    def named(self) -> str:
        """The title and the label, as the subject of a sentence."""
        return f"{self.title}, run as {self.label}," if self.title else self.label

    def near(self, best: Contender) -> bool:
        """Whether its difference from the best method is not significant: it may be due to the clips or to the seeds."""
        deviation = max((one.seeds.deviation or 0 for one in (self, best) if one.seeds), default=0)
        return (
            self.behind is None
            or self.behind.verdict == "not distinguishable"
            or abs(self.behind.mean) <= deviation
        )


@dataclass(frozen=True)
class Answer:
    """The methods on a test pair, at least two, ranked by one metric with the best first."""

    pair: Pair
    metric: Heading
    reference: str
    ranked: tuple[Contender, ...]

    @property
    def best(self) -> Contender:
        return self.ranked[0]

    @property
    def second(self) -> Contender:
        return self.ranked[1]

    @property
    def level(self) -> tuple[str, ...]:
        """The methods whose difference from the best one is not significant."""
        return tuple(one.method for one in self.ranked[1:] if one.near(self.best))


def answers(
    pairs: Iterable[Pair],
    methods: Sequence[str],
    cells: Sequence[Cell],
    metric: str = "psnr",
    reference: str | None = None,
    replicates: Mapping[str, Sequence[str]] = MappingProxyType({}),
) -> list[Answer]:
    """The answer on each test pair where at least two methods were scored by the metric.

    Args:
        pairs: test pairs with the protocol to judge by.
        methods: in the order of params.yaml.
        cells: results; other methods and pairs are ignored.
        metric: ranks the methods.
        reference: the method that the others are compared with. The default is the first whose network is `bicubic`, or else the
            first method.
        replicates: experiments that differ only in their seed, see `statistics.replicates`. Each group counts as one method.
    """
    found, head = [], tables.heading(metric)
    if reference is None:
        plain = {cell.method for cell in cells if cell.network == "bicubic"}
        reference = next((method for method in methods if method in plain), methods[0])
    for pair in pairs:
        scored = next(
            (
                those
                for protocol, those in tables.scored(pair, methods, cells)
                if protocol == pair.protocol
            ),
            [],
        )
        having = _one_per_method(
            [each for each in scored if metric in each[1].metrics], metric, replicates
        )
        if len(having) < 2 or head.higher is None:
            continue
        same = next((names for names in replicates.values() if reference in names), (reference,))
        against = next((scores for cell, scores, _ in having if cell.method in same), None)
        having.sort(key=lambda each: each[1].metrics[metric], reverse=head.higher)
        best = having[0][1]
        ranked = (
            Contender(
                cell.method,
                scores.metrics[metric],
                _from(against, scores, head),
                _from(best, scores, head),
                cell,
                seeds,
            )
            for cell, scores, seeds in having
        )
        found.append(Answer(pair, head, reference, tuple(ranked)))
    return found


def _one_per_method(
    having: Sequence[tuple[Cell, Scores]], metric: str, replicates: Mapping[str, Sequence[str]]
) -> list[tuple[Cell, Scores, Spread | None]]:
    """The results with the mean over seeds, and its spread, in place of those of `replicates`."""
    group_of = {name: first for first, names in replicates.items() for name in names}
    groups: dict[str, list[tuple[Cell, Scores]]] = {}
    for cell, scores in having:
        groups.setdefault(group_of.get(cell.method, cell.method), []).append((cell, scores))
    found: list[tuple[Cell, Scores, Spread | None]] = []
    for same in groups.values():
        cell, first = same[0]
        if len(same) == 1:
            found.append((cell, first, None))
            continue
        of_clips = {}
        for clip, one in first.clips.items():
            values = [
                scores.clips[clip].metrics.get(metric) for _, scores in same if clip in scores.clips
            ]
            known = [value for value in values if value is not None]
            if len(known) == len(same):
                of_clips[clip] = one.model_copy(update={"metrics": {metric: fmean(known)}})
        seeds = spread(scores.metrics[metric] for _, scores in same)
        found.append(
            (
                cell,
                first.model_copy(update={"metrics": {metric: seeds.mean}, "clips": of_clips}),
                seeds,
            )
        )
    return found


def _from(other: Scores | None, scores: Scores, metric: Heading) -> Difference | None:
    return None if other is None or other is scores else difference(scores, other, metric)


def by_metric(params: Params, cells: Sequence[Cell]) -> list[list[Answer]]:
    """The answers on all tested pairs, grouped by metric: PSNR, or where a pair has no ground truth, the first that needs none."""
    pairs: dict[str, list[Pair]] = {"psnr": []}
    for pair in tables.tested_pairs(params):
        blind = [
            name
            for name in params.tests.corpora[pair.corpus].metrics
            if not metrics.get(name).reference
        ]
        pairs.setdefault(
            blind[0] if blind and isinstance(params.corpora[pair.corpus], Unpaired) else "psnr", []
        ).append(pair)
    methods, repeated = list(params.tested), replicates_of(params)
    return [
        found
        for metric, some in pairs.items()
        if methods and (found := answers(some, methods, cells, metric, None, repeated))
    ]


def caveat(found: Iterable[Answer]) -> str:
    """The first line of answers whose best method or runner-up is one of the small networks; empty for others."""
    if not any(
        (one.cell.profile or "").startswith("small")
        for each in found
        for one in (each.best, each.second)
    ):
        return ""
    return "This answer rests on small networks; `make benchmark` ranks pretrained ones."


def sentence(found: Sequence[Answer]) -> str:
    """The answer on the first pair as a sentence, and the number of pairs on which the same method is best."""
    one = found[0]
    best, metric = one.best, one.metric
    said = f"{best.named} is best on {one.pair.label} with {_with_unit(metric, metric.write(best.value))}"
    if best.gain:
        said += f", {_with_unit(metric, gained(metric, best.gain))} over {one.reference}"
    if best.cell.timing:
        said += f", at {facts.duration(best.cell.timing.seconds_per_frame)} per frame"
    if one.level:
        said += f"; its lead over {briefly(one.level)} is not significant"
    elif one.second.behind:
        said += f"; {one.second.named} is next, {_with_unit(metric, metric.write(abs(one.second.behind.mean)))} behind"
    same = sum(other.best.method == best.method for other in found)
    return f"{said}." + (f" It is best on {same} of {len(found)} pairs." if len(found) > 1 else "")


def briefly(names: Sequence[str]) -> str:
    """Names as a part of a sentence; of more than four, the first three and the number of others."""
    *first, last = names if len(names) <= 4 else (*names[:3], f"{len(names) - 3} more")
    return f"{', '.join(first)} and {last}" if first else last


def gained(metric: Heading, gain: Difference) -> str:
    """A difference with its interval, e.g. +1.21 ± 0.29. A single clip has no interval."""
    text = metric.write_difference(gain.mean)
    return text if gain.high is None else f"{text} ± {metric.write(gain.high - gain.mean)}"


def _with_unit(metric: Heading, text: str) -> str:
    return f"{text} {metric.unit}" if metric.unit else f"{metric.label} {text}"


def not_run(params: Params, cells: Iterable[Cell]) -> list[str]:
    """The methods of params.yaml without any result."""
    there = {cell.method for cell in cells}
    return [method for method in params.tested if method not in there]


def missing(params: Params, cells: Iterable[Cell]) -> str:
    """A sentence on the methods that were not run; empty if all were."""
    names = not_run(params, cells)
    if not names:
        return ""
    what = f"{len(names)} methods" if len(names) > 1 else f"the method {names[0]}"
    return f"Not run: {what} of params.yaml (vsr repro runs all of them, vsr repro METHOD one)."


def terminal(found: Sequence[Answer], width: int) -> Group | Text:
    """The answers as a table for a terminal of this width: the best method of each pair, and below it the runner-up and any others
    whose difference from the best is not significant."""
    if not found:
        return Text("No test pair has results of two methods yet.")
    corpora = {one.pair.corpus for one in found}
    first = found[0]
    drawn = Table(box=None, padding=(0, 2, 0, 0), pad_edge=False)
    for name, right in [
        ("", False),
        ("best, and next", False),
        (" ".join(filter(None, (first.metric.label, first.metric.unit))), True),
    ]:
        drawn.add_column(name, no_wrap=True, justify="right" if right else "left")
    drawn.add_column(f"over {first.reference}", no_wrap=True, justify="right")
    costs = [
        (
            "a frame",
            lambda cell: facts.duration(cell.timing.seconds_per_frame) if cell.timing else "–",
        )
    ]
    if width >= 120:
        costs += [
            ("delay", lambda cell: facts.duration(cell.timing.delay) if cell.timing else "–"),
            ("GMAC", lambda cell: facts.human(cell.cost.gmacs) if cell.cost else "–"),
            ("parameters", lambda cell: f"{cell.cost.parameters:,}" if cell.cost else "–"),
        ]
    for name, _ in costs:
        drawn.add_column(name, no_wrap=True, justify="right")
    for one in found:
        label = one.pair.degradation if len(corpora) == 1 else one.pair.label
        for place, contender in enumerate((one.best, one.second)):
            head = (
                label
                if place == 0
                else "  not significant"
                if contender.method in one.level
                else "  significant"
            )
            drawn.add_row(
                Text(head, style="" if place == 0 else "dim"),
                Text(contender.label, style="bold" if place == 0 else ""),
                one.metric.write(contender.value),
                gained(one.metric, contender.gain) if contender.gain else "",
                *(write(contender.cell) for _, write in costs),
            )
        if others := [method for method in one.level if method != one.second.method]:
            drawn.add_row(
                Text("  not significant", style="dim"),
                others[0] if len(others) == 1 else f"{len(others)} others",
            )
    where = sorted({one.best.cell.timing.place for one in found if one.best.cell.timing})
    about = f"±: {LEVEL:.0%} confidence interval over the clips. Significant: the lead of the best method."
    about += f" A frame: time of the network per frame, on {'; '.join(where)}." if where else ""
    titled = {
        each.label: each.title for one in found for each in (one.best, one.second) if each.title
    }
    caveats = dict.fromkeys(
        f"{each.label} is {caveat}."
        for one in found
        for each in (one.best, one.second)
        for caveat in tables.caveats_of(each.cell)
    )
    corpus = f" on {corpora.pop()}" if len(corpora) == 1 else ""
    lines: list[RenderableType] = [
        Text(f"Which method is best{corpus}", style="bold"),
        drawn,
        *map(Text, textwrap.wrap(about, width)),
        *map(Text, textwrap.wrap(" ".join(caveats), width)),
        *map(
            Text,
            textwrap.wrap("; ".join(f"{key}: {title}" for key, title in titled.items()), width),
        ),
    ]
    return Group(*lines)

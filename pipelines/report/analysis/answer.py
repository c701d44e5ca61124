"""Ranks the methods on each test pair: which is best, how significantly, and at what cost."""

from __future__ import annotations

import textwrap
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from statistics import fmean
from types import MappingProxyType

from rich.console import Group
from rich.text import Text

from pipelines.params import Params
from pipelines.report.analysis import facts, tables, titles
from pipelines.report.analysis.overview import difference
from pipelines.report.analysis.statistics import (
    LEVEL,
    MOST,
    Difference,
    Spread,
    clips_to_decide,
    spread,
)
from pipelines.report.analysis.statistics import replicates as replicates_of
from pipelines.report.analysis.tables import Heading, Pair
from pipelines.report.analysis.terminal_table import terminal_table
from pipelines.results import Cell, Scores
from pipelines.support.notes import briefly as briefly

QUESTION = (
    "Which video super-resolution method is best for footage with a given degradation, "
    "and what does it cost?"
)

_NOT_PERCEPTUAL = ("psnr", "ssim", "ms_ssim", "consistency", "warping_error", "tof", "flicker")
"""Prefixes of the metrics of fidelity and of motion."""

FASTER = 0.9
"""The share of the best method's time below which another is faster. Timings vary by about a tenth."""

MARGINS: Mapping[str, float] = MappingProxyType({"psnr": 0.2})
"""The defaults of `margins` in params.yaml: by metric, the loss that a faster method may have."""


@dataclass(frozen=True)
class Contender:
    """One method in the ranking of a test pair.

    `value` is its mean over the clips. `gain` and `behind` are its differences from the reference
    method and from the best method, each None for that method itself. If it was trained with
    several seeds, `seeds` is the spread over them and the values are means over the seeds.
    """

    method: str
    value: float
    gain: Difference | None
    behind: Difference | None
    cell: Cell
    seeds: Spread | None = None

    @property
    def label(self) -> str:
        """The method's name, followed by the number of seeds if there are several."""
        return f"{self.method} ({self.seeds.n} seeds)" if self.seeds else self.method

    @property
    def title(self) -> str:
        """The method's name as papers write it, see `titles.title`."""
        return titles.title(self.cell)

    @property
    def named(self) -> str:
        """The method as the subject of a sentence: "<title>, run as <label>," or just the label."""
        return f"{self.title}, run as {self.label}," if self.title else self.label

    def near(self, best: Contender) -> bool:
        """Whether this method's difference from the best one is not significant.

        That is so if the paired test over the clips finds no significant difference, or if the
        difference is within either method's standard deviation over seeds.
        """
        deviation = max(
            (contender.seeds.deviation or 0 for contender in (self, best) if contender.seeds),
            default=0,
        )
        return (
            self.behind is None
            or self.behind.verdict == "not distinguishable"
            or abs(self.behind.mean) <= deviation
        )


@dataclass(frozen=True)
class Answer:
    """The ranking of two or more methods on a test pair by one metric, best first.

    `margin` is the loss that is acceptable for a faster method, in the metric's unit; None for none.
    """

    pair: Pair
    metric: Heading
    reference: str
    ranked: tuple[Contender, ...]
    margin: float | None = None

    @property
    def best(self) -> Contender:
        return self.ranked[0]

    @property
    def second(self) -> Contender:
        return self.ranked[1]

    @property
    def level(self) -> tuple[str, ...]:
        """The methods whose difference from the best one is not significant."""
        return tuple(contender.method for contender in self.ranked[1:] if contender.near(self.best))

    def _faster(self) -> Iterator[tuple[Contender, Difference, float]]:
        """The methods that are faster than the best, each with its loss and its share of the time.

        Only times from the hardware and settings of the best one are compared.
        """
        timing = self.best.cell.timing
        if timing is None or timing.without_priors:
            return
        for contender in self.ranked[1:]:
            if (
                contender.behind
                and (own := contender.cell.timing)
                and (own.hardware, own.threads) == (timing.hardware, timing.threads)
                and not own.without_priors
                and own.may_be_native == timing.may_be_native
                and own.seconds_per_frame < FASTER * timing.seconds_per_frame
            ):
                yield contender, contender.behind, own.seconds_per_frame / timing.seconds_per_frame

    def _choice(self) -> tuple[Contender, float]:
        """The recommended method, and its share of the best method's time."""
        as_good = (
            (contender, share)
            for contender, loss, share in self._faster()
            if self.margin and loss.within(self.margin)
        )
        return min(as_good, key=lambda choice: choice[1], default=(self.best, 1.0))

    @property
    def recommended(self) -> Contender:
        """The fastest method whose loss is within the margin with its whole interval, or the best."""
        return self._choice()[0]

    @property
    def rule(self) -> str:
        """A sentence on how the recommended method is chosen."""
        if not self.margin:
            return "The best method is recommended."
        return (
            "A faster method is recommended only if the whole interval of its loss is within "
            f"{self._amount(self.margin)}."
        )

    def advice(self) -> str:
        """A sentence that recommends a method other than the best; empty if there is none."""
        chosen, share = self._choice()
        if chosen is self.best or not self.margin:
            return ""
        return (
            f"Use {chosen.label} on {self.pair.label}: it is "
            f"{self._amount(self.best.value - chosen.value)} behind the best, within the margin of "
            f"{self._amount(self.margin)}, and takes {share:.0%} of its time."
        )

    def undecided(self) -> str:
        """A sentence on how many clips would show whether a faster method is within the margin.

        It concerns the best such method. It is empty if there is none, or if one is recommended.
        """
        if not self.margin or self.recommended is not self.best:
            return ""
        for contender, loss, _ in self._faster():
            # One clip gives no interval, so its loss alone decides what is worth asking.
            if loss.beyond(self.margin) or loss.clips == 1 and abs(loss.mean) > 2 * self.margin:
                continue
            if count := clips_to_decide(loss, self.margin):
                needed = f"About {count} clips instead of {loss.clips}"
            else:
                needed = "More clips" if loss.clips == 1 else f"Only over {MOST:,} clips"
            return (
                f"{needed} would show whether the faster {contender.label} is within "
                f"{self._amount(self.margin)} of the best."
            )
        return ""

    def _amount(self, value: float) -> str:
        return _with_unit(self.metric, self.metric.write(abs(value)))


def answers(
    pairs: Iterable[Pair],
    methods: Sequence[str],
    cells: Sequence[Cell],
    metric: str = "psnr",
    reference: str | None = None,
    replicates: Mapping[str, Sequence[str]] = MappingProxyType({}),
    margins: Mapping[str, float] = MARGINS,
) -> list[Answer]:
    """Rank the methods on each test pair where at least two of them have a value of the metric.

    Args:
        pairs: test pairs with the protocol to judge by.
        methods: method names, in the order of params.yaml.
        cells: results; other methods and pairs are ignored.
        metric: the metric to rank by.
        reference: the method that the others are compared with. The default is the first whose
            network is `bicubic`, or else the first method.
        replicates: experiments that differ only in their seed, see `statistics.replicates`. Each
            group counts as one method.
        margins: by metric, margins that replace those of `MARGINS`.
    """
    rankings = []
    head = tables.heading(metric)
    margin = margins.get(metric, MARGINS.get(metric))
    if reference is None:
        bicubic = {cell.method for cell in cells if cell.network == "bicubic"}
        reference = next((method for method in methods if method in bicubic), methods[0])
    for pair in pairs:
        scored = next(
            (
                results
                for protocol, results in tables.scored(pair, methods, cells)
                if protocol == pair.protocol
            ),
            [],
        )
        entries = _one_per_method(
            [entry for entry in scored if metric in entry[1].metrics], metric, replicates
        )
        if len(entries) < 2 or head.higher is None:
            continue
        reference_group = next(
            (names for names in replicates.values() if reference in names), (reference,)
        )
        reference_scores = next(
            (scores for cell, scores, _ in entries if cell.method in reference_group), None
        )
        entries.sort(key=lambda entry: entry[1].metrics[metric], reverse=head.higher)
        best = entries[0][1]
        ranked = (
            Contender(
                cell.method,
                scores.metrics[metric],
                _from(reference_scores, scores, head),
                _from(best, scores, head),
                cell,
                seeds,
            )
            for cell, scores, seeds in entries
        )
        rankings.append(Answer(pair, head, reference, tuple(ranked), margin))
    return rankings


def _one_per_method(
    results: Sequence[tuple[Cell, Scores]], metric: str, replicates: Mapping[str, Sequence[str]]
) -> list[tuple[Cell, Scores, Spread | None]]:
    """Merge results that differ only in their seed into one, with their mean and spread."""
    group_of = {name: first for first, names in replicates.items() for name in names}
    groups: dict[str, list[tuple[Cell, Scores]]] = {}
    for cell, scores in results:
        groups.setdefault(group_of.get(cell.method, cell.method), []).append((cell, scores))
    merged: list[tuple[Cell, Scores, Spread | None]] = []
    for group in groups.values():
        cell, first = group[0]
        if len(group) == 1:
            merged.append((cell, first, None))
            continue
        clip_means = {}
        for clip, clip_scores in first.clips.items():
            values = [
                scores.clips[clip].metrics.get(metric)
                for _, scores in group
                if clip in scores.clips
            ]
            known = [value for value in values if value is not None]
            if len(known) == len(group):
                clip_means[clip] = clip_scores.model_copy(
                    update={"metrics": {metric: fmean(known)}}
                )
        seeds = spread(scores.metrics[metric] for _, scores in group)
        merged.append(
            (
                cell,
                first.model_copy(update={"metrics": {metric: seeds.mean}, "clips": clip_means}),
                seeds,
            )
        )
    return merged


def _from(other: Scores | None, scores: Scores, metric: Heading) -> Difference | None:
    return None if other is None or other is scores else difference(scores, other, metric)


def by_metric(params: Params, cells: Sequence[Cell]) -> list[list[Answer]]:
    """Rank the methods on all tested pairs; returns one list of rankings per metric used.

    A pair is ranked by the first metric of each of its suites. Without one that was scored, it is
    ranked by PSNR, or else by its first scored metric.
    """
    pairs: dict[str, list[Pair]] = {suite.metrics[0]: [] for suite in params.suites.values()}
    for pair in tables.tested_pairs(params):
        scored = {
            name
            for cell in cells
            if cell.applicable
            and (cell.corpus, cell.degradation) == (pair.corpus, pair.degradation)
            for name in cell.lead.metrics
        }
        leading = scored & {
            suite.metrics[0]
            for suite in params.suites.values()
            if pair.corpus in suite.corpora and pair.degradation in suite.degradations
        }
        others = [
            name for name in ("psnr", *params.tests.corpora[pair.corpus].metrics) if name in scored
        ]
        for metric in leading or others[:1]:
            pairs.setdefault(metric, []).append(pair)
    methods = list(params.tested)
    repeated = replicates_of(params)
    return [
        rankings
        for metric, metric_pairs in pairs.items()
        if methods
        and (
            rankings := answers(
                metric_pairs, methods, cells, metric, None, repeated, params.margins
            )
        )
    ]


def caveat(found: Iterable[Answer]) -> str:
    """Return a warning if any best method or runner-up has a `small` profile, else ""."""
    if not any(
        (contender.cell.profile or "").startswith("small")
        for ranking in found
        for contender in (ranking.best, ranking.second)
    ):
        return ""
    return "This answer rests on small networks; `make benchmark` ranks pretrained ones."


def headline(found: Sequence[Answer]) -> str:
    """One plain sentence that names the best method on the first test pair."""
    first = found[0]
    doubt = ", but its lead is not significant" if first.level else ""
    return f"{first.best.label} has the best {first.metric.label} on {first.pair.corpus} under {first.pair.degradation}{doubt}."


def disagreements(params: Params, cells: Sequence[Cell]) -> list[str]:
    """A sentence for each pair on which a perceptual metric prefers another method than PSNR."""
    sentences = []
    repeated = replicates_of(params)
    for pair in tables.tested_pairs(params) if params.tested else ():
        best = {
            ranking.metric.label: ranking.best.label
            for name in params.tests.corpora[pair.corpus].metrics
            if name == "psnr" or not name.startswith(_NOT_PERCEPTUAL)
            for ranking in answers([pair], [*params.tested], cells, name, None, repeated)
        }
        if others := [
            f"{label} prefers {name}"
            for label, name in best.items()
            if name != best.get("PSNR", name)
        ]:
            sentences.append(
                f"On {pair.label}, PSNR prefers {best['PSNR']}, but {briefly(others)}."
            )
    return sentences


def sentence(found: Sequence[Answer]) -> str:
    """Recommend a method for the first test pair, describe the best one, and count its wins."""
    first = found[0]
    best = first.best
    metric = first.metric
    text = (
        f"{best.named} is best on {first.pair.label} with "
        f"{_with_unit(metric, metric.write(best.value))}"
    )
    if best.gain:
        text += f", {_with_unit(metric, gained(metric, best.gain))} over {first.reference}"
    if best.cell.timing:
        text += f", at {facts.duration(best.cell.timing.seconds_per_frame)} per frame"
    if first.level:
        text += f"; its lead over {briefly(first.level)} is not significant"
    elif first.second.behind:
        text += (
            f"; {first.second.named} is next, "
            f"{_with_unit(metric, metric.write(abs(first.second.behind.mean)))} behind"
        )
    wins = sum(other.best.method == best.method for other in found)
    count = f"It is best on {wins} of {len(found)} pairs." if len(found) > 1 else ""
    return " ".join(filter(None, (first.advice(), f"{text}.", count, first.undecided())))


def gained(metric: Heading, gain: Difference) -> str:
    """Format a difference with its confidence interval, e.g. +1.21 ± 0.29 (none for one clip)."""
    text = metric.write_difference(gain.mean)
    return text if gain.high is None else f"{text} ± {metric.write(gain.high - gain.mean)}"


def _with_unit(metric: Heading, text: str) -> str:
    return f"{text} {metric.unit}" if metric.unit else f"{metric.label} {text}"


def not_run(params: Params, cells: Iterable[Cell]) -> list[str]:
    """The methods of params.yaml without any result."""
    with_results = {cell.method for cell in cells}
    return [method for method in params.tested if method not in with_results]


def missing(params: Params, cells: Iterable[Cell]) -> str:
    """Return a sentence on the methods of params.yaml that have no results; empty if all have."""
    names = not_run(params, cells)
    if not names:
        return ""
    subject = f"{len(names)} methods" if len(names) > 1 else f"the method {names[0]}"
    return f"Not run: {subject} of params.yaml (vsr repro runs all of them, vsr repro METHOD one)."


def terminal(found: Sequence[Answer], width: int) -> Group | Text:
    """Render rankings as a table for a terminal of the given width.

    Each test pair shows its best method, and below it the runner-up and any others whose difference
    from the best is not significant.
    """
    if not found:
        return Text("No test pair has results of two methods yet.")
    corpora = {ranking.pair.corpus for ranking in found}
    first = found[0]
    costs = [
        (
            "per frame",
            lambda cell: facts.duration(cell.timing.seconds_per_frame) if cell.timing else "–",
        )
    ]
    if width >= 120:
        costs += [
            ("delay", lambda cell: facts.duration(cell.timing.delay) if cell.timing else "–"),
            ("GMAC", lambda cell: facts.human(cell.cost.gmacs) if cell.cost else "–"),
            ("parameters", lambda cell: f"{cell.cost.parameters:,}" if cell.cost else "–"),
        ]
    metric = " ".join(filter(None, (first.metric.label, first.metric.unit)))
    headings = ["", "best, runner-up", metric, f"over {first.reference}", *dict(costs)]
    table = terminal_table(headings, figures=range(2, len(headings)))
    for ranking in found:
        label = ranking.pair.degradation if len(corpora) == 1 else ranking.pair.label
        for place, contender in enumerate((ranking.best, ranking.second)):
            head = (
                label
                if place == 0
                else "  not significant"
                if contender.method in ranking.level
                else "  significant"
            )
            table.add_row(
                Text(head, style="" if place == 0 else "dim"),
                Text(contender.label, style="bold" if place == 0 else ""),
                ranking.metric.write(contender.value),
                gained(ranking.metric, contender.gain) if contender.gain else "",
                *(write(contender.cell) for _, write in costs),
            )
        if others := [method for method in ranking.level if method != ranking.second.method]:
            table.add_row(
                Text("  not significant", style="dim"),
                others[0] if len(others) == 1 else f"{len(others)} others",
            )
        if (chosen := ranking.recommended) is not ranking.best:
            table.add_row(
                Text("  recommended", style="bold"),
                Text(chosen.label, style="bold"),
                ranking.metric.write(chosen.value),
                gained(ranking.metric, chosen.gain) if chosen.gain else "",
                *(write(chosen.cell) for _, write in costs),
            )
    machines = sorted(
        {timing.setting(passes=False) for each in found if (timing := each.best.cell.timing)}
    )
    legend = (
        f"±: {LEVEL:.0%} confidence interval over the clips. Significant: "
        "the lead of the best method."
    )
    legend += (
        f" Per frame: time with priors and adaptation, on {'; '.join(machines)}."
        if machines
        else ""
    )
    if any(ranking.advice() or ranking.undecided() for ranking in found):
        legend += f" {first.rule}"
    undecided = [f"{each.pair.label}: {text}" for each in found if (text := each.undecided())]
    titled = {
        entry.label: entry.title
        for ranking in found
        for entry in (ranking.best, ranking.second)
        if entry.title
    }
    caveats = dict.fromkeys(
        f"{entry.label} is {caveat}."
        for ranking in found
        for entry in (ranking.best, ranking.second)
        for caveat in tables.caveats_of(entry.cell)
    )
    corpus = f" on {corpora.pop()}" if len(corpora) == 1 else ""
    names = "; ".join(f"{key}: {title}" for key, title in titled.items())
    # Only the legend follows the table, which so stays on the last screen.
    notes = [
        Text(line)
        for text in (names, " ".join(caveats), *undecided[:1])
        for line in textwrap.wrap(text, width)
    ]
    return Group(
        *notes,
        *[Text()] * bool(notes),
        Text(f"Which method is best{corpus}", style="bold"),
        table,
        *map(Text, textwrap.wrap(legend, width)),
    )

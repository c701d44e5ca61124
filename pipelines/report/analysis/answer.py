"""Ranks the methods on each test pair: which is best, how significantly, and at what cost."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from statistics import fmean
from types import MappingProxyType

from pipelines.evaluation.results import LEAKED, MISALIGNED, Cell, Scores
from pipelines.params import Params
from pipelines.report.analysis import facts, gains, tables, titles
from pipelines.report.analysis.overview import by_clip, difference
from pipelines.report.analysis.statistics import (
    FEWEST,
    MOST,
    Difference,
    Spread,
    clips_to_decide,
    spread,
)
from pipelines.report.analysis.statistics import replicates as replicates_of
from pipelines.report.analysis.tables import Heading, Pair
from pipelines.support.console.notes import briefly

QUESTION = (
    "Which video super-resolution method is best for footage with a given degradation, "
    "and what does it cost?"
)

_NOT_PERCEPTUAL = (
    "psnr",
    "ssim",
    "ms_ssim",
    "ldl",
    "consistency",
    "warping_error",
    "tof",
    "flicker",
)
"""Prefixes of the metrics of fidelity and of motion."""

FASTER = 0.9
"""A method counts as faster than the best one if it takes less than this share of its time.

Smaller gains are ignored, because timings vary by about a tenth.
"""

MARGINS: Mapping[str, float] = MappingProxyType({"psnr": 0.2})
"""The defaults of `margins` in params.yaml.

For each metric, a faster method may score this much worse than the best and still be recommended.
"""


@dataclass(frozen=True)
class Contender:
    """One method in the ranking of a test pair.

    `value` is its mean over the clips. `gain` and `behind` are its differences from the reference
    method and from the best method, each None for that method itself. If it was trained with
    several seeds, `seeds` is the spread over them and the values are means over the seeds.
    `words` name it as papers do, and say whether it is a miniature.
    """

    method: str
    value: float
    gain: Difference | None
    behind: Difference | None
    cell: Cell
    seeds: Spread | None = None
    words: titles.Label = titles.Label()

    @property
    def label(self) -> str:
        """The method's name, followed by the number of seeds if there are several."""
        return f"{self.method} ({self.seeds.n} seeds)" if self.seeds else self.method

    @property
    def title(self) -> str:
        """The method's name as papers write it, see `titles.title`."""
        return str(self.words)

    @property
    def named(self) -> str:
        """The method as the subject of a sentence, such as `BasicVSR (miniature), run as tiny,`.

        A method without a `title` is called by its `label` alone.
        """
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
    """The ranking of the methods on a test pair by one metric, best first.

    `reference` is the method over which gains are given, usually bicubic. `margin` is how much
    worse than the best a faster method may score and still be recommended, in the metric's unit. If
    it is None, the best method is always recommended. `second` and `too_few_clips` need two
    methods.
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

    @property
    def too_few_clips(self) -> str:
        """What significance takes if the pair has less, such as "3 test videos"; else empty."""
        behind = self.second.behind
        if behind is None or behind.videos >= FEWEST:
            return ""
        return f"{FEWEST} test {behind.sample}s"

    def _faster(self) -> Iterator[tuple[Contender, Difference, float]]:
        """Yield the methods that are faster than the best one, in the order of the ranking.

        Each comes with its difference in score from the best, and its time as a share of the best
        one's. A method is skipped unless both were timed on the same hardware with the same
        settings, and with their priors.
        """
        timing = self.best.cell.timing
        if timing is None or timing.without_priors:
            return
        for contender in self.ranked[1:]:
            own = contender.cell.timing
            if contender.behind is None or own is None or own.without_priors:
                continue
            same_machine = (own.hardware, own.threads) == (timing.hardware, timing.threads)
            same_engine = own.may_be_native == timing.may_be_native
            is_faster = own.seconds_per_frame < FASTER * timing.seconds_per_frame
            if same_machine and same_engine and is_faster:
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
        """The fastest method that is nearly as good as the best one, or else the best one itself.

        Nearly as good means that the whole confidence interval of its difference from the best lies
        within ±`margin`.
        """
        return self._choice()[0]

    @property
    def share_of_time(self) -> float:
        """The recommended method's time per frame, as a share of the best method's."""
        return self._choice()[1]

    @property
    def rule(self) -> str:
        """A sentence on how the recommended method is chosen."""
        if not self.margin:
            return "The best method is recommended."
        return (
            "A faster method is recommended only if the whole interval of its loss is within "
            f"{self.amount(self.margin)}."
        )

    def advice(self) -> str:
        """A sentence that recommends a method other than the best; empty if there is none."""
        chosen, share = self._choice()
        if chosen is self.best or not self.margin:
            return ""
        return (
            f"Use {chosen.label} on {self.pair.label}: it is "
            f"{self.amount(self.best.value - chosen.value)} behind the best, within the margin of "
            f"{self.amount(self.margin)}, and takes {share:.0%} of its time."
        )

    def undecided(self) -> str:
        """Return a sentence on how many test clips it would take to judge a faster method.

        With few clips, a method's gap to the best is too uncertain to tell whether it is within the
        margin. An example of the sentence is "About 12 clips instead of 4 would show whether the
        faster lite is within 0.20 dB of the best."

        It is about the highest-ranked faster method that is not clearly outside the margin. It is
        empty if there is no such method, if there is no margin, or if a faster method is already
        recommended.
        """
        if not self.margin or self.recommended is not self.best:
            return ""
        for contender, loss, _ in self._faster():
            # One video gives no interval, so its loss alone decides what is worth asking.
            if loss.beyond(self.margin) or loss.videos == 1 and abs(loss.mean) > 2 * self.margin:
                continue
            if count := clips_to_decide(loss, self.margin):
                needed = f"About {count} {loss.sample}s instead of {loss.videos}"
            elif loss.videos == 1:
                needed = f"More {loss.sample}s"
            else:
                needed = f"Only a test on more than {MOST:,} {loss.sample}s"
            return (
                f"{needed} would show whether the faster {contender.label} is within "
                f"{self.amount(self.margin)} of the best."
            )
        return ""

    def amount(self, value: float) -> str:
        """The size of a difference with its unit, without its sign: `0.20 dB`."""
        return with_unit(self.metric, self.metric.write(abs(value)))


def answers(
    pairs: Iterable[Pair],
    methods: Sequence[str],
    cells: Sequence[Cell],
    metric: str = "psnr",
    reference: str | None = None,
    replicates: Mapping[str, Sequence[str]] = MappingProxyType({}),
    margins: Mapping[str, float] = MARGINS,
    *,
    params: Params | None = None,
    fewest: int = 2,
) -> list[Answer]:
    """Rank the methods on each test pair where enough of them have a value of the metric.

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
        params: params.yaml, whose profiles tell which methods are miniatures; see `titles.label`.
        fewest: the number of methods that is enough.
    """
    rankings = []
    head = tables.heading(metric)
    margin = margins.get(metric, MARGINS.get(metric))
    if reference is None:
        bicubic = {cell.method for cell in cells if cell.network == "bicubic"}
        reference = next((method for method in methods if method in bicubic), methods[0])
    for pair in pairs:
        scored = dict(tables.scored(pair, methods, cells)).get(pair.protocol, [])
        entries = _one_per_method(scored, metric, replicates)
        if len(entries) < fewest or head.higher is None:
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
                _difference_from(reference_scores, scores, head),
                _difference_from(best, scores, head),
                cell,
                seeds,
                titles.label(cell, params),
            )
            for cell, scores, seeds in entries
        )
        rankings.append(Answer(pair, head, reference, tuple(ranked), margin))
    return rankings


def _one_per_method(
    results: Sequence[tuple[Cell, Scores]], metric: str, replicates: Mapping[str, Sequence[str]]
) -> list[tuple[Cell, Scores, Spread | None]]:
    """The results that compete in a metric, with those that differ only in their seed merged.

    A merged result has the means over its seeds, and their spread. A method is left out if its
    result does not compete, or if any of its seeds lacks the metric.
    """
    first_of_group: dict[str, str] = {}
    for first, names in replicates.items():
        first_of_group |= dict.fromkeys(names, first)
    groups = defaultdict(list)
    for cell, scores in results:
        groups[first_of_group.get(cell.method, cell.method)].append((cell, scores))
    merged: list[tuple[Cell, Scores, Spread | None]] = []
    for group in groups.values():
        cell, first_scores = group[0]
        seeds = [scores for _, scores in group]
        if not cell.competes or not all(metric in scores.metrics for scores in seeds):
            continue
        if len(seeds) == 1:
            merged.append((cell, first_scores, None))
        else:
            merged.append((cell, *_mean_over_seeds(seeds, metric)))
    return merged


def _mean_over_seeds(seeds: Sequence[Scores], metric: str) -> tuple[Scores, Spread]:
    """Average a metric over the seeds; return the averaged scores and the spread over seeds.

    The scores have the mean of the whole set, and that of each clip that all seeds have.
    """
    values_by_seed = [by_clip(scores, metric) for scores in seeds]
    clips = {}
    for clip, clip_scores in seeds[0].clips.items():
        if all(clip in values for values in values_by_seed):
            mean = fmean(values[clip] for values in values_by_seed)
            clips[clip] = clip_scores.model_copy(update={"metrics": {metric: mean}})
    over_seeds = spread(scores.metrics[metric] for scores in seeds)
    means = seeds[0].model_copy(update={"metrics": {metric: over_seeds.mean}, "clips": clips})
    return means, over_seeds


def _difference_from(baseline: Scores | None, scores: Scores, metric: Heading) -> Difference | None:
    """Return `scores` minus `baseline`; None if `baseline` is None or the same scores."""
    return None if baseline is None or baseline is scores else difference(scores, baseline, metric)


def by_metric(params: Params, cells: Sequence[Cell], fewest: int = 2) -> list[list[Answer]]:
    """Rank the methods on all tested pairs; returns one list of rankings per metric used.

    A pair is ranked by the first metric of each of its suites. Without one that was scored, it is
    ranked by PSNR, or else by its first scored metric. Gains are over the pair's
    `gains.reference`, if it has one. A pair with fewer than `fewest` methods is left out.
    """
    if not params.tested:
        return []
    # The metrics of the suites come first, in the order of params.yaml.
    pairs_by_metric: dict[str, list[Pair]] = {
        suite.metrics[0]: [] for suite in params.suites.values()
    }
    for pair in tables.tested_pairs(params):
        for metric in _ranking_metrics(params, pair, cells):
            pairs_by_metric.setdefault(metric, []).append(pair)
    methods = list(params.tested)
    repeated = replicates_of(params)
    groups = []
    for metric, pairs in pairs_by_metric.items():
        rankings = []
        for pair in pairs:
            base = gains.reference(params, pair, cells, metric)
            rankings += answers(
                [pair],
                methods,
                cells,
                metric,
                base.method if base else None,
                repeated,
                params.margins,
                params=params,
                fewest=fewest,
            )
        if rankings:
            groups.append(rankings)
    return groups


def _ranking_metrics(params: Params, pair: Pair, cells: Sequence[Cell]) -> list[str]:
    """The metrics that rank a test pair, as `by_metric` describes; none without results."""
    scored: set[str] = set()
    for cell in tables.on_pair(cells, pair):
        if cell.applicable:
            scored.update(cell.lead.metrics)
    of_suites = {suite.metrics[0] for suite in tables.suites_with(params, pair)}
    if scored & of_suites:
        return sorted(scored & of_suites)
    candidates = "psnr", *params.tests.corpora[pair.corpus].metrics
    return [name for name in candidates if name in scored][:1]


def caveat(found: Iterable[Answer]) -> str:
    """Warn that the rankings rest on small networks; empty if they do not.

    They do if the best or second-best method of any ranking is a miniature.
    """
    for ranking in found:
        for contender in ranking.ranked[:2]:
            if titles.MINIATURE in contender.words.tags:
                return (
                    "This answer rests on small networks; `make benchmark` ranks pretrained ones."
                )
    return ""


def disagreements(params: Params, cells: Sequence[Cell]) -> list[str]:
    """A sentence for each pair on which a perceptual metric prefers another method than PSNR."""
    if not params.tested:
        return []
    sentences = []
    methods = list(params.tested)
    repeated = replicates_of(params)
    for pair in tables.tested_pairs(params):
        winners = {}
        for metric in params.tests.corpora[pair.corpus].metrics:
            if metric == "psnr" or not metric.startswith(_NOT_PERCEPTUAL):
                for ranking in answers([pair], methods, cells, metric, None, repeated):
                    winners[ranking.metric.label] = ranking.best.label
        by_psnr = winners.get("PSNR")
        others = [f"{label} prefers {name}" for label, name in winners.items() if name != by_psnr]
        if by_psnr and others:
            sentences.append(f"On {pair.label}, PSNR prefers {by_psnr}, but {briefly(others)}.")
    return sentences


def sentence(found: Sequence[Answer]) -> str:
    """Summarise rankings by one metric in a few sentences, for the top of the report.

    They name the best method on the first test pair, with its score, gain and time, and say on how
    many pairs it is best. They also recommend a faster method if one is nearly as good. `found`
    must not be empty.
    """
    first = found[0]
    best = first.best
    metric = first.metric
    text = (
        f"{best.named} is best on {first.pair.label} with "
        f"{with_unit(metric, metric.write(best.value))}"
    )
    if best.gain:
        text += f", {with_unit(metric, gained(metric, best.gain))} over {first.reference}"
    if best.cell.timing:
        text += f", at {facts.duration(best.cell.timing.seconds_per_frame)} per frame"
    if first.level:
        text += f"; its lead over {briefly(first.level)} is not significant"
        if first.too_few_clips:
            text += f", as that takes at least {first.too_few_clips}"
    elif first.second.behind:
        text += (
            f"; {first.second.named} is next, "
            f"{with_unit(metric, metric.write(abs(first.second.behind.mean)))} behind"
        )
    wins = sum(other.best.method == best.method for other in found)
    count = f"It is best on {wins} of {len(found)} pairs." if len(found) > 1 else ""
    return " ".join(filter(None, (first.advice(), f"{text}.", count, first.undecided())))


def gained(metric: Heading, gain: Difference) -> str:
    """Format a difference with its confidence interval, e.g. +1.21 ± 0.29 (none for one clip)."""
    text = metric.write_difference(gain.mean)
    return text if gain.high is None else f"{text} ± {metric.write(gain.high - gain.mean)}"


def with_unit(metric: Heading, text: str) -> str:
    """A formatted value as `27.24 dB`, or as `SSIM 0.8251` for a metric without a unit."""
    return f"{text} {metric.unit}" if metric.unit else f"{metric.label} {text}"


def unranked(params: Params, cells: Iterable[Cell]) -> list[str]:
    """A sentence for each result that is not ranked, with the reason."""
    sentences = []
    for cell in cells:
        if not cell.applicable or cell.method not in params.tested:
            continue
        where = f"on {cell.corpus} · {cell.degradation}"
        if cell.partial:
            sentences.append(
                f"{cell.method} is not ranked {where}: it was scored on a part of the frames."
            )
        if MISALIGNED in cell.caveats:
            sentences.append(f"{cell.method} is not ranked {where}: it is {MISALIGNED}.")
        if LEAKED in cell.caveats:
            sentences.append(
                f"{cell.method} is not ranked {where}: it may have been trained on these clips."
            )
        for metric in cell.gaps(str(cell.lead_protocol)):
            if metric in cell.lead.skipped:
                label, reason = tables.heading(metric).label, cell.lead.skipped[metric]
                sentences.append(f"{cell.method} is not ranked by {label} {where}: {reason}.")
    return sentences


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
    return (
        f"Not run: {subject} of params.yaml. To run {'them' if len(names) > 1 else 'it'}: vsr repro"
    )

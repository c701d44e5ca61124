"""Ranks the methods on each test pair: which is best, how significantly, and at what cost."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from types import MappingProxyType

from humanize import natural_list

from pipelines.evaluation.results import (
    DIVERGED,
    LEAKED,
    MISALIGNED,
    SEED_DIVERGED,
    SEED_MISSING,
    Cell,
)
from pipelines.evaluation.versions import OTHER_VERSION
from pipelines.params import Params
from pipelines.report.analysis import facts, gains, lineup, progress, statistics, tables, titles
from pipelines.report.analysis.lineup import Entrant, Lineup, Outcome
from pipelines.report.analysis.statistics import FEWEST, MOST, Difference, Spread, clips_to_decide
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
    """One method in the ranking of a test pair, or a reference beside it.

    `value` is its mean over the clips. `gain` and `behind` are its differences from the base of the
    gains and from the best method, each None for that method itself. If it was trained with several
    seeds, `seeds` is the spread over them, the values are means over the seeds, and `method` is the
    first seed. `words` name it as papers do, and say whether it is a miniature. `other_budget` has
    the respects in which it was not trained like the other ranked methods.
    """

    method: str
    value: float
    gain: Difference | None
    behind: Difference | None
    cell: Cell
    entrant: Entrant
    seeds: Spread | None = None
    words: titles.Label = titles.Label()
    other_budget: tuple[str, ...] = ()

    @property
    def label(self) -> str:
        """The method's name, followed by the number of seeds if there are several."""
        return lineup.label(self.method, self.seeds.n if self.seeds else 1)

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

    @property
    def is_near_best(self) -> bool:
        """Whether this method's difference from the best one is not significant."""
        return self.behind is None or self.behind.verdict == "not distinguishable"


@dataclass(frozen=True)
class Answer:
    """The ranking of the methods on a test pair by one metric, best first.

    `reference` is the method over which gains are given, usually bicubic. `margin` is how much
    worse than the best a faster method may score and still be recommended, in the metric's unit. If
    it is None, the best method is always recommended. `apart` has the references, best first, which
    are shown but not ranked; see `Lineup.references`. `stability` is the sentence of
    `progress.stability`. The verdicts of all differences allow for the number of ranked methods.
    """

    pair: Pair
    metric: Heading
    reference: str
    ranked: tuple[Contender, ...]
    margin: float | None = None
    apart: tuple[Contender, ...] = ()
    stability: str = ""

    @property
    def shown(self) -> tuple[Contender, ...]:
        """The ranked methods, and then the references."""
        return self.ranked + self.apart

    @property
    def ranks_all_trained(self) -> bool:
        """Whether no method that was trained here stands apart, as the published SDATC does."""
        return not any(contender.entrant.is_trained for contender in self.apart)

    @property
    def best(self) -> Contender:
        return self.ranked[0]

    @property
    def second(self) -> Contender | None:
        return self.ranked[1] if len(self.ranked) > 1 else None

    @property
    def level(self) -> tuple[str, ...]:
        """The methods whose difference from the best one is not significant."""
        return tuple(contender.method for contender in self.ranked[1:] if contender.is_near_best)

    @property
    def too_few_clips(self) -> str:
        """What significance takes if the pair has less, such as "3 test videos"; else empty."""
        difference = self.second.behind if self.second else self.best.gain
        if difference is None or difference.videos >= FEWEST:
            return ""
        return f"{FEWEST} test {difference.sample}s"

    @property
    def lacks_seeds(self) -> bool:
        """Whether a lead of the best method is not significant because a training has one seed."""
        return any(each.behind.lacks_seeds for each in self.ranked if each.behind)

    @property
    def needs(self) -> str:
        """What a significant lead would take, such as "2 seeds of each method"; else empty."""
        seeds = "2 seeds of each method" if self.lacks_seeds else ""
        return " and ".join(filter(None, (self.too_few_clips, seeds)))

    def outlook(self) -> str:
        """Sentences on how many videos or seeds would make the best method's leads significant.

        They give the size that would tell it from the first of its rivals, and from all. There are
        none if the leads are significant, or if a single video gives no deviation to estimate from.
        """
        names = _names(self.ranked)
        sizes, too_close = {}, []
        for rival in self.ranked[1:]:
            gap = rival.behind
            if gap and rival.is_near_best and gap.videos > 1:
                size = statistics.size_to_tell(gap)
                if size and abs(gap.mean) >= self.metric.resolution:
                    sizes[names[rival.method]] = size
                else:
                    too_close.append(names[rival.method])
        sentences = []
        if sizes and (for_all := self._larger_study(list(sizes.values()))):
            easiest = min(sizes, key=sizes.__getitem__)
            for_easiest = self._larger_study([sizes[easiest]])
            whom = natural_list(list(sizes)) if too_close or len(sizes) == 1 else "all others"
            text = f"A significant lead over {whom} would take about {for_all}"
            if for_easiest and for_easiest != for_all:
                text += f", and over {easiest} about {for_easiest}"
            # One seed gives no deviation from which their number could be estimated.
            sentences.append(text + ", with several seeds" * self.lacks_seeds + ".")
        if too_close:
            sentences.append(
                f"It is too close to {natural_list(too_close)} for a larger study to tell."
            )
        return " ".join(sentences)

    def _larger_study(self, sizes: Sequence[tuple[int, int]]) -> str:
        """What must grow to reach all these (videos, seeds), such as "12 test clips and 5 seeds"."""
        gap = next(rival.behind for rival in self.ranked if rival.behind)
        videos, seeds = map(max, zip(*sizes, strict=True))
        needed = [f"{videos:,} test {gap.sample}s"] if videos > gap.videos else []
        if seeds:
            needed.append(f"{seeds} seeds")
        return " and ".join(needed)

    def _unfinished(self) -> list[str]:
        """Sentences on the ranked methods whose training was too short."""
        names = _names(self.ranked)
        sentences = []
        for mark, of_one, of_several, effect in (
            (
                progress.NOT_BEGUN,
                "has not",
                "have not",
                "begun to learn: train for more iterations",
            ),
            (progress.IMPROVING, "was", "were", "still improving"),
        ):
            marked = [names[each.method] for each in self.ranked if mark in each.cell.caveats]
            if marked:
                verb = of_one if len(marked) == 1 else of_several
                sentences.append(f"{natural_list(marked)} {verb} {effect}.")
        return sentences

    def remarks(self) -> list[str]:
        """Sentences that qualify the best method: the budgets, and a better reference."""
        sentences = [*filter(None, (*self._unfinished(), self.stability))]
        aspects: dict[str, None] = {}
        for contender in self.ranked:
            aspects |= dict.fromkeys(contender.other_budget)
        if aspects:
            sentences.append(
                f"Not all were trained alike: they differ in {natural_list([*aspects])}."
            )
        if self.apart:
            reference = self.apart[0]
            lead = reference.value - self.best.value
            is_better = lead > 0 if self.metric.higher else lead < 0
            if is_better and reference.method != self.reference:
                name = reference.words.name or reference.method
                sentences.append(f"The reference {name} is {self.amount(lead)} better.")
        return sentences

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
            is_faster = own.seconds_per_frame < FASTER * timing.seconds_per_frame
            if same_machine and is_faster:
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
            f"If time matters, use {chosen.label}: it is "
            f"{self.amount(self.best.value - chosen.value)} behind, within the margin of "
            f"{self.amount(self.margin)}, and takes {share:.0%} of the time."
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
            if loss.covers_seeds:
                needed = f"More {loss.sample}s or seeds"
            elif count := clips_to_decide(loss, self.margin):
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


def _names(contenders: Iterable[Contender]) -> dict[str, str]:
    """What a sentence calls each of these, by its `method`."""
    return titles.told_apart({each.method: each.words for each in contenders})


def answers(
    entrants: Lineup,
    pairs: Iterable[Pair],
    methods: Sequence[str],
    cells: Sequence[Cell],
    metric: str = "psnr",
    reference: str | None = None,
    *,
    fewest: int = 2,
    ranks_all: bool = False,
) -> list[Answer]:
    """Rank the methods on each test pair where enough of them have a value of the metric.

    Args:
        entrants: says which methods are seeds of one another, and which are references.
        pairs: test pairs with the protocol to judge by.
        methods: method names, in the order of params.yaml.
        cells: results; other methods and pairs are ignored.
        metric: the metric to rank by.
        reference: the method that gains are over. The default is the first whose network is
            `bicubic`, or else the first method.
        fewest: the number of methods that is enough, references included.
        ranks_all: also rank the references, to find the best network however it was trained.
    """
    rankings = []
    head = tables.heading(metric)
    margin = entrants.params.margins.get(metric, MARGINS.get(metric))
    if reference is None:
        bicubic = {cell.method for cell in cells if cell.network == "bicubic"}
        reference = next((method for method in methods if method in bicubic), methods[0])
    for pair in pairs:
        outcomes = gains.best_first(entrants, pair, methods, cells, metric)
        if len(outcomes) < fewest:
            continue
        references = set() if ranks_all else gains.references(entrants, pair, outcomes)
        ranked = [outcome for outcome in outcomes if outcome.entrant.name not in references]
        base = next((each for each in outcomes if reference in each.entrant.members), None)
        other_budgets = entrants.other_budgets([outcome.entrant for outcome in ranked], cells)
        pairs_of_ranked = statistics.pairs_among(len(ranked))
        is_base_apart = base is not None and base.entrant.name in references
        gains_tested = len(ranked) if is_base_apart else pairs_of_ranked
        contenders = [
            Contender(
                method=outcome.cell.method,
                value=outcome.cell.protocols[pair.protocol].metrics[metric],
                gain=_difference(outcome, base, pair, head, gains_tested),
                behind=_difference(outcome, ranked[0], pair, head, pairs_of_ranked),
                cell=outcome.cell,
                entrant=outcome.entrant,
                seeds=outcome.spread(pair.protocol, metric),
                words=titles.label(outcome.cell, entrants.params),
                other_budget=other_budgets.get(outcome.entrant.name, ()),
            )
            for outcome in outcomes
        ]
        competing = tuple(each for each in contenders if each.entrant.name not in references)
        apart = tuple(each for each in contenders if each.entrant.name in references)
        names = _names(competing)
        seeds = {names[each.cell.method]: each.seeds for each in ranked}
        stability = progress.stability(entrants.params, seeds) if metric == "psnr" else ""
        rankings.append(Answer(pair, head, reference, competing, margin, apart, stability))
    return rankings


def _difference(
    outcome: Outcome, base: Outcome | None, pair: Pair, metric: Heading, comparisons: int
) -> Difference | None:
    """Return `outcome` minus `base`, as one of so many `comparisons`; None without another `base`."""
    if base is None or base is outcome:
        return None
    found = outcome.minus(base, pair.protocol, metric.name, bool(metric.higher), metric.resolution)
    return found.among(comparisons) if found else None


def by_metric(params: Params, cells: Sequence[Cell], fewest: int = 2) -> list[list[Answer]]:
    """Rank the methods on all tested pairs; returns one list of rankings per metric used.

    A pair is ranked by the first metric of each of its suites. Without one that was scored, it is
    ranked by PSNR, or else by its first scored metric. Gains are over the pair's
    `gains.reference`, if it has one. A pair with fewer than `fewest` methods is left out.
    """
    # The metrics of the suites come first, in the order of params.yaml.
    pairs_by_metric: dict[str, list[Pair]] = {
        suite.metrics[0]: [] for suite in params.suites.values()
    }
    for pair in tables.tested_pairs(params):
        for metric in _ranking_metrics(params, pair, cells):
            pairs_by_metric.setdefault(metric, []).append(pair)
    return _rankings(params, cells, pairs_by_metric, fewest)


def by_perceptual_metric(params: Params, cells: Sequence[Cell]) -> list[list[Answer]]:
    """Like `by_metric`, for the perceptual metrics that suites show after their first metric.

    A metric is left out on a pair where a result lacks it, as when its weights arrived only after
    that result was scored. The best of the rest need not be the best.
    """
    pairs_by_metric: dict[str, list[Pair]] = {}
    for pair in tables.tested_pairs(params):
        leading = _ranking_metrics(params, pair, cells)
        results = [cell for cell in tables.on_pair(cells, pair) if cell.applicable]
        for metric in tables.shown_metrics(params, pair):
            is_perceptual = metric not in leading and not metric.startswith(_NOT_PERCEPTUAL)
            if is_perceptual and all(metric in cell.lead.metrics for cell in results):
                pairs_by_metric.setdefault(metric, []).append(pair)
    return _rankings(params, cells, pairs_by_metric, fewest=1)


def _rankings(
    params: Params, cells: Sequence[Cell], pairs_by_metric: Mapping[str, list[Pair]], fewest: int
) -> list[list[Answer]]:
    """Rank all methods by each metric on its pairs. A metric without any ranking is left out."""
    if not params.tested:
        return []
    entrants = Lineup(params)
    methods = list(params.tested)
    groups = []
    for metric, pairs in pairs_by_metric.items():
        rankings = []
        for pair in pairs:
            base = gains.reference(params, pair, cells, metric)
            reference = base.method if base else None
            rankings += answers(entrants, [pair], methods, cells, metric, reference, fewest=fewest)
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
                return "This answer rests on small networks, and may differ at the papers' sizes."
    return ""


def disagreements(params: Params, cells: Sequence[Cell]) -> list[str]:
    """A sentence for each pair on which a perceptual metric prefers another method than PSNR."""
    if not params.tested:
        return []
    sentences = []
    methods = list(params.tested)
    entrants = Lineup(params)
    for pair in tables.tested_pairs(params):
        winners = {}
        for metric in params.tests.corpora[pair.corpus].metrics:
            if metric == "psnr" or not metric.startswith(_NOT_PERCEPTUAL):
                for ranking in answers(entrants, [pair], methods, cells, metric):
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
    score = with_unit(metric, metric.write(best.value))
    text = f"{best.named} is best on {first.pair.label} with {score}"
    if first.second is None:
        kind = "trained" if first.ranks_all_trained else "ranked"
        text = f"{best.named} is the only {kind} method on {first.pair.label}, with {score}"
    if best.gain:
        text += f", {with_unit(metric, gained(metric, best.gain))} over {first.reference}"
    if best.cell.timing:
        text += f", at {facts.duration(best.cell.timing.seconds_per_frame)} per frame"
    if first.level:
        text += f"; its lead over {natural_list([*first.level])} is not significant"
        if first.needs:
            text += f", as that takes at least {first.needs}"
    elif first.second is None and first.too_few_clips:
        text += f"; that gain is not significant, as that takes at least {first.too_few_clips}"
    elif first.second and first.second.behind:
        text += (
            f"; {first.second.named} is next, "
            f"{with_unit(metric, metric.write(abs(first.second.behind.mean)))} behind"
        )
    wins = sum(other.best.entrant.name == best.entrant.name for other in found)
    is_contested = first.second and len(found) > 1
    count = f"It is best on {wins} of {len(found)} pairs." if is_contested else ""
    sentences = (
        f"{text}.",
        count,
        first.outlook(),
        *first.remarks(),
        first.advice(),
        first.undecided(),
    )
    return " ".join(filter(None, sentences))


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
        if cell.reason == DIVERGED:
            sentences.append(f"{cell.method} is {DIVERGED}.")
        if not cell.applicable or cell.method not in params.tested:
            continue
        where = f"on {cell.corpus} · {cell.degradation}"
        if SEED_DIVERGED in cell.caveats:
            sentences.append(f"{cell.method} is not ranked: another of its seeds diverged.")
        elif SEED_MISSING in cell.caveats:
            sentences.append(
                f"{cell.method} is not ranked where another of its seeds has no result: run "
                "`vsr repro`."
            )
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
        gaps = cell.gaps(str(cell.lead_protocol))
        for metric, reason in cell.lead.skipped.items():
            if metric in gaps or reason.startswith(OTHER_VERSION):
                label = tables.heading(metric).label
                sentences.append(f"{cell.method} is not ranked by {label} {where}: {reason}.")
    return list(dict.fromkeys(sentences))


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

"""Statistics on results: paired differences over clips, and the spread over seeds.

The interval over both combines two paired t intervals. One is over the clips, after averaging the
seeds, and the other is over the seeds, after averaging the clips. Their half widths are added in
quadrature. On simulated scores, it contains the true effect in 95 % of studies if one source of
variation dominates, and more often otherwise (`tests/pipelines/report/test_claims.py`).
"""

from __future__ import annotations

import math
import statistics
from bisect import bisect_left
from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Literal

from scipy.special import stdtrit

from pipelines.evaluation.results import Cell
from pipelines.params import Params, controls
from pipelines.support.errors import VSRError
from pipelines.support.excerpt_names import video_and_frame

LEVEL = 0.95
FEWEST = 3
"""Minimum number of independent clips for a difference to be significant."""

MOST = 1000
"""The highest number of test clips that `clips_to_decide` and `size_to_tell` suggest."""

MOST_SEEDS = 100
"""The highest number of seeds that `size_to_tell` suggests."""

_ROOM = math.sqrt(0.5)
"""The share of a half width that each of two equal sources of variation has."""

Verdict = Literal["better", "worse", "not distinguishable"]


@dataclass(frozen=True)
class Difference:
    """The mean difference between two methods over `clips` clips, and whether it is significant.

    The clips come from `videos` videos, which are the independent samples. A clip that is no excerpt
    is a video of its own. `low` and `high` are the ends of the confidence interval at `LEVEL`; a
    single video has none. `verdict` judges the first method against the second.

    `covers_seeds` says that the interval includes the variation between seeds. `lacks_seeds` says
    that both methods were trained here, and one of them only once.

    `comparisons` is the number of differences that the verdict allows for. The interval does not.
    `over_videos` is the standard deviation over the videos, and `over_seeds` has that of each side
    with several seeds. Only `paired` and `between_methods` give them.
    """

    mean: float
    low: float | None
    high: float | None
    clips: int
    videos: int
    verdict: Verdict
    covers_seeds: bool = False
    lacks_seeds: bool = False
    comparisons: int = 1
    over_videos: float = 0.0
    over_seeds: tuple[Spread, ...] = ()

    def among(self, comparisons: int) -> Difference:
        """This difference as one of several that a result may be picked from.

        By Bonferroni's correction, the chance that any of them is wrongly significant stays below
        1 - `LEVEL`. The best of several methods is picked from all of their `pairs_among`.
        """
        corrected = replace(self, comparisons=comparisons)
        if self.verdict == "not distinguishable" or corrected.is_clear_with(self.videos):
            return corrected
        return replace(corrected, verdict="not distinguishable")

    def is_clear_with(self, videos: int, seeds: int = 0, share: float = 1.0) -> bool:
        """Whether `share` of the mean exceeds the corrected half width, at the same deviations.

        Args:
            videos: the number of test videos.
            seeds: the least number of seeds of each side that has several.
        """
        level = 1 - (1 - LEVEL) / self.comparisons
        halves = [self.over_videos * _half_width(videos, level)]
        for side in self.over_seeds:
            halves.append((side.deviation or 0) * _half_width(max(side.n, seeds), level))
        return share * abs(self.mean) > math.hypot(*halves)

    def of_one_seed(self) -> Difference:
        """This difference as one between two trainings that were not both repeated.

        Another seed might reverse it, however many clips agree, so it is not significant.
        """
        return replace(self, verdict="not distinguishable", lacks_seeds=True)

    @property
    def sample(self) -> str:
        """What a message calls each of the `videos`: "video" if some clips share one, else "clip"."""
        return "video" if self.videos < self.clips else "clip"

    @property
    def verdict_text(self) -> str:
        """The verdict as the report words it. JSON and CSV output keep the value of `verdict`."""
        return "not significant" if self.verdict == "not distinguishable" else self.verdict

    def within(self, margin: float) -> bool:
        """Whether the whole interval lies within ±`margin`, on at least `FEWEST` videos."""
        if self.low is None or self.high is None or self.videos < FEWEST:
            return False
        return -margin <= self.low and self.high <= margin

    def beyond(self, margin: float) -> bool:
        """Whether the whole interval lies outside ±`margin`, on at least `FEWEST` videos."""
        if self.low is None or self.high is None or self.videos < FEWEST:
            return False
        return self.high < -margin or margin < self.low


@dataclass(frozen=True)
class Spread:
    """Mean and sample standard deviation (n - 1) of `n` values. A single value has no deviation."""

    mean: float
    deviation: float | None
    n: int


def paired(
    one: Mapping[str, float],
    other: Mapping[str, float],
    higher_is_better: bool = True,
    resolution: float = 0.0,
) -> Difference:
    """Return the mean of `one` minus `other` over their common clips, with interval and verdict.

    There must be at least one common clip. The interval is Student's, mean +- t s / sqrt(n) with n
    - 1 degrees of freedom (Student, "The Probable Error of a Mean", Biometrika 6, 1908), as in a
    paired t test. It treats the clips as independent draws from the same kind of footage, and
    weighs them equally, whatever their length. Excerpts of one video are not independent, so the
    draws are their videos.

    Args:
        one, other: finite values by clip.
        higher_is_better: the direction of the metric.
        resolution: mean differences below this are displayed as zero and are never significant.
    """
    return _paired([one], [other], higher_is_better, resolution, LEVEL)


def paired_over_seeds(
    one: Sequence[Mapping[str, float]],
    other: Sequence[Mapping[str, float]],
    higher_is_better: bool = True,
    resolution: float = 0.0,
    level: float = LEVEL,
) -> Difference:
    """Like `paired`, for methods that were trained repeatedly: the interval covers seeds and clips.

    Seeds and clips are crossed random effects. The differences are averaged over the seeds for a t
    interval over clips, and over the clips for a t interval over seeds. The two half widths are
    added in quadrature, each with its own t quantile. With few seeds, this keeps the confidence
    level where pooled degrees of freedom fall short of it. The variation that is specific to a seed
    on a clip is in both terms, so the interval errs on the wide side. One seed says nothing about the
    variation between seeds, so its difference has no interval and is never significant.

    Args:
        one, other: for each seed, finite values by clip. The seeds are paired in order.
        higher_is_better, resolution: see `paired`.
        level: the confidence level of the interval.
    """
    difference = _paired(one, other, higher_is_better, resolution, level)
    if len(one) == 1:
        return replace(difference, low=None, high=None, verdict="not distinguishable")
    return difference


def between_methods(
    one: Sequence[Mapping[str, float]],
    other: Sequence[Mapping[str, float]],
    higher_is_better: bool = True,
    resolution: float = 0.0,
) -> Difference:
    """Like `paired`, for the means over seeds of two methods that each have one seed or several.

    The half width over clips and each side's half width over its seeds are added in quadrature, as
    in `paired_over_seeds`. The seeds are not paired, because the sides may have different numbers.

    Args:
        one, other: for each seed, finite values by clip.
        higher_is_better, resolution: see `paired`.
    """
    clips = sorted(set(one[0]).intersection(*one, *other))
    means = []
    over_seeds = []
    for side in one, other:
        means.append({clip: statistics.fmean(seed[clip] for seed in side) for clip in clips})
        if len(side) > 1:
            of_seeds = [statistics.fmean(seed[clip] for clip in clips) for seed in side]
            over_seeds.append(spread(of_seeds))
    difference = paired(means[0], means[1], higher_is_better, resolution)
    if difference.high is None or not over_seeds:
        return difference
    mean = difference.mean
    halves = [(side.deviation or 0) * _half_width(side.n) for side in over_seeds]
    half = math.hypot(difference.high - mean, *halves)
    verdict = difference.verdict if abs(mean) > half else "not distinguishable"
    return replace(
        difference,
        low=mean - half,
        high=mean + half,
        verdict=verdict,
        covers_seeds=True,
        over_seeds=tuple(over_seeds),
    )


def _paired(
    one: Sequence[Mapping[str, float]],
    other: Sequence[Mapping[str, float]],
    higher_is_better: bool,
    resolution: float,
    level: float,
) -> Difference:
    """The difference with an interval over videos, and over seeds if there are several."""
    clips = sorted(set(one[0]).intersection(*one, *other))
    by_seed = []
    for scores, reference_scores in zip(one, other, strict=True):
        by_seed.append([scores[clip] - reference_scores[clip] for clip in clips])
    of_clips = [statistics.fmean(seeds) for seeds in zip(*by_seed, strict=True)]
    of_seeds = [statistics.fmean(differences) for differences in by_seed]
    mean = statistics.fmean(of_clips)
    of_videos = _by_video(clips, of_clips)
    videos = len(of_videos)
    if videos == 1:
        return Difference(mean, None, None, len(clips), videos, "not distinguishable")
    half = math.hypot(
        *(
            statistics.stdev(values) * _half_width(len(values), level)
            for values in (of_videos, of_seeds)
            if len(values) > 1
        )
    )
    verdict: Verdict = "better" if (mean > 0) == higher_is_better else "worse"
    if videos < FEWEST or abs(mean) <= half or abs(mean) < resolution:
        verdict = "not distinguishable"
    deviation = statistics.stdev(of_videos)
    return Difference(
        mean, mean - half, mean + half, len(clips), videos, verdict, over_videos=deviation
    )


def _by_video(clips: Sequence[str], values: Sequence[float]) -> Sequence[float]:
    """Reduce the values of excerpts to one per video, whose standard error is that of their mean.

    Each is the sum of a video's deviations from the mean, over the mean number of excerpts per
    video. That gives the cluster-robust standard error, with the usual factor G / (G - 1) for G
    videos. The `values` stay as they are if no clips share a video.
    """
    mean = statistics.fmean(values)
    deviations: defaultdict[str, float] = defaultdict(float)
    for clip, value in zip(clips, values, strict=True):
        deviations[video_and_frame(str(clip))[0]] += value - mean
    if len(deviations) == len(clips):
        return values
    return [total * len(deviations) / len(clips) for total in deviations.values()]


def _half_width(count: int, level: float = LEVEL) -> float:
    """Half the width of Student's interval for the mean of `count` values with a deviation of 1."""
    return float(stdtrit(count - 1, (1 + level) / 2)) / math.sqrt(count)


def clips_to_decide(difference: Difference, margin: float) -> int | None:
    """Estimate how many independent clips would show whether a difference is within ±`margin`.

    That is the number at which its confidence interval lies wholly inside or wholly outside the
    margin. The estimate assumes that the mean and the deviation over clips stay as they are.
    `difference` must come from `paired`.

    The result is None if the difference is over a single video, or if more than `MOST` clips are
    needed.
    """
    if difference.high is None:
        return None
    deviation = (difference.high - difference.mean) / _half_width(difference.videos)
    gap = abs(margin - abs(difference.mean))
    # The interval narrows as clips are added, so a bisection finds the first count that suffices.
    count = bisect_left(
        range(MOST + 1), True, lo=FEWEST, key=lambda clips: deviation * _half_width(clips) <= gap
    )
    return count if count <= MOST else None


def pairs_among(methods: int) -> int:
    """The number of pairs of so many methods, and at least 1."""
    return max(1, math.comb(methods, 2))


def size_to_tell(difference: Difference) -> tuple[int, int] | None:
    """Estimate the numbers of test videos and of seeds at which a difference would be significant.

    It assumes that the mean and the deviations stay as they are. More seeds alone are preferred, as
    they need no new footage, and then more videos alone. The seeds are 0 if no more are needed. The
    result is None for a single video, or if `MOST` videos and `MOST_SEEDS` seeds do not suffice.
    """
    clear = difference.is_clear_with
    videos = max(FEWEST, difference.videos)
    if difference.videos == 1 or not clear(max(MOST, videos), MOST_SEEDS):
        return None
    if clear(videos):
        return videos, 0
    # Either alone must leave room to spare, or its number would grow without bound near the limit.
    if clear(videos, MOST_SEEDS, share=_ROOM):
        return videos, _fewest(lambda seeds: clear(videos, seeds), 2, MOST_SEEDS)
    if clear(MOST, share=_ROOM):
        return _fewest(clear, videos, MOST), 0
    seeds = _fewest(lambda seeds: clear(MOST, seeds, share=_ROOM), 2, MOST_SEEDS)
    return _fewest(lambda videos: clear(videos, seeds), videos, MOST), seeds


def _fewest(suffices: Callable[[int], bool], least: int, most: int) -> int:
    """The first number from `least` on that suffices, or else `most`. Higher ones must suffice too."""
    return max(least, min(most, bisect_left(range(most), True, lo=least, key=suffices)))


def holm(tests: Sequence[Callable[[float], bool]]) -> list[bool]:
    """Return which of a family of tests pass after Holm's correction for their number.

    A test takes a confidence level and says whether it passes at that level. The error rate
    1 - `LEVEL` is shared among the tests that have not passed yet, until no further one passes
    (Holm, "A Simple Sequentially Rejective Multiple Test Procedure", Scand. J. Statist. 6, 1979).
    """
    passed = [False] * len(tests)
    while left := passed.count(False):
        level = 1 - (1 - LEVEL) / left
        passed = [done or test(level) for done, test in zip(passed, tests, strict=True)]
        if passed.count(False) == left:
            break
    return passed


def spread(values: Iterable[float]) -> Spread:
    """Return the mean and standard deviation of one measurement over several seeds.

    Raises:
        VSRError: there are no values.
    """
    samples = list(values)
    if not samples:
        raise VSRError("there are no values to take a mean of: evaluate at least one seed.")
    return Spread(
        statistics.fmean(samples),
        statistics.stdev(samples) if len(samples) > 1 else None,
        len(samples),
    )


def replicates(params: Params, among: Iterable[str] | None = None) -> dict[str, tuple[str, ...]]:
    """Group the experiments that differ only in their seed, keyed by each group's first name.

    The seeds of initial checkpoints count too, as they do in a claim. Experiments with the same
    seeds are the same training, so only the first counts. Groups of one are left out. `among`
    limits the search to these methods.
    """
    groups: dict[tuple[str, str], dict[str, str]] = {}
    for name in params.experiments if among is None else among:
        if experiment := params.experiments.get(name):
            recipe, seeds = controls.recipe_and_seeds(params, name)
            groups.setdefault((experiment.profile, recipe), {}).setdefault(seeds, name)
    repeated = {}
    for by_seeds in groups.values():
        names = tuple(by_seeds.values())
        if len(names) > 1:
            repeated[names[0]] = names
    return repeated


def over_seeds(cells: Iterable[Cell], protocol: str) -> dict[str, Spread]:
    """Return the mean and deviation over seeds of each metric on one test pair.

    A metric is left out unless every seed has a mean of it. A seed may lack a mean because it
    ruined a clip, and the other seeds alone would then flatter the method.

    Args:
        cells: results of `replicates` on one pair; those without scores by the protocol are
            ignored.
        protocol: the name of the protocol.
    """
    scores = [
        cell.protocols[protocol].metrics
        for cell in cells
        if cell.applicable and protocol in cell.protocols
    ]
    spreads = {}
    for name in scores[0] if scores else ():
        if all(name in score for score in scores):
            spreads[name] = spread(score[name] for score in scores)
    return spreads

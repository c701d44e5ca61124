"""Statistics on results: paired differences over clips, and the spread over seeds."""

from __future__ import annotations

import math
import statistics
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Literal

from scipy.special import stdtrit

from pipelines.params import Params
from pipelines.results import Cell
from pipelines.support.errors import VSRError

LEVEL = 0.95
FEWEST = 3
"""Minimum number of clips to call a difference real."""

Verdict = Literal["better", "worse", "not distinguishable"]


@dataclass(frozen=True)
class Difference:
    """The mean difference of a method from another one over `clips` clips, with the ends of its confidence interval at `LEVEL`, and the
    verdict on the method. A single clip has no interval."""

    mean: float
    low: float | None
    high: float | None
    clips: int
    verdict: Verdict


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
    """The mean of `one` minus `other` over their common clips, of which there has to be one.

    The interval is Student's, mean +- t s / sqrt(n) with n - 1 degrees of freedom (Student, "The Probable Error of a Mean",
    Biometrika 6, 1908), as in a paired t test. It treats the clips as independent draws from the same kind of footage, and weighs
    them equally, whatever their length.

    Args:
        one, other: finite values by clip.
        higher_is_better: the direction of the metric.
        resolution: mean differences below this, which are displayed as zero, never count.
    """
    differences = [one[clip] - other[clip] for clip in sorted(one.keys() & other.keys())]
    mean, clips = statistics.fmean(differences), len(differences)
    if clips == 1:
        return Difference(mean, None, None, 1, "not distinguishable")
    half = (
        float(stdtrit(clips - 1, (1 + LEVEL) / 2))
        * statistics.stdev(differences)
        / math.sqrt(clips)
    )
    verdict: Verdict = "better" if (mean > 0) == higher_is_better else "worse"
    if clips < FEWEST or abs(mean) <= half or abs(mean) < resolution:
        verdict = "not distinguishable"
    return Difference(mean, mean - half, mean + half, clips, verdict)


def spread(values: Iterable[float]) -> Spread:
    """Mean and deviation of one measurement over several seeds.

    Raises:
        VSRError: there are no values.
    """
    found = list(values)
    if not found:
        raise VSRError("there are no values to take a mean of: evaluate at least one seed.")
    return Spread(
        statistics.fmean(found), statistics.stdev(found) if len(found) > 1 else None, len(found)
    )


def seed_of(params: Params, experiment: str) -> int | None:
    """The training seed of an experiment: its own, or else its profile's; None if nothing is trained."""
    chosen = params.experiments[experiment]
    training = chosen.training(params.methods[chosen.method][chosen.profile])
    return training.seed if training else None


def replicates(params: Params) -> dict[str, tuple[str, ...]]:
    """Groups of experiments that differ only in their seed, by the name of the first.

    Experiments with the same seed are the same training, so only the first counts. Groups of one are left out.
    """
    groups: dict[str, dict[int | None, str]] = {}
    for name, experiment in params.experiments.items():
        same = experiment.model_copy(update={"seed": None}).model_dump_json()
        groups.setdefault(same, {}).setdefault(seed_of(params, name), name)
    return {
        names[0]: names
        for names in (tuple(group.values()) for group in groups.values())
        if len(names) > 1
    }


def over_seeds(cells: Iterable[Cell], protocol: str) -> dict[str, Spread]:
    """The spread over seeds of each metric on a test pair.

    Args:
        cells: results of `replicates` on one pair; those without scores by the protocol are ignored.
        protocol: the name of the protocol.
    """
    scores = [
        cell.protocols[protocol].metrics
        for cell in cells
        if cell.applicable and protocol in cell.protocols
    ]
    names = dict.fromkeys(name for score in scores for name in score)
    return {name: spread(score[name] for score in scores if name in score) for name in names}

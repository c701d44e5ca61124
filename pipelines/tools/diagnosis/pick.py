"""Recommends a method for a clip: the best one on the tested degradation nearest to the clip's.

A distance of 1 means twice the blur or noise, or half the bit rate. From 0.5 on, such a
recommendation does worse than always using the same method, so none is given.
"""

from __future__ import annotations

import itertools
import shlex
from collections.abc import Sequence
from dataclasses import dataclass

from pipelines.degradations.estimation.severity import NEAR, Severity, near
from pipelines.evaluation.results import Cell
from pipelines.params import Params
from pipelines.report.analysis import answer, footage_ranking, tables
from pipelines.report.analysis.lineup import Lineup
from pipelines.support.errors import VSRError
from pipelines.tools.diagnosis.diagnose import Diagnosis
from pipelines.tools.diagnosis.recipe import reduces


@dataclass(frozen=True)
class Pick:
    """The method recommended for a clip, from the ranking on the nearest tested degradation.

    Attributes:
        clip: the clip's name.
        here, there: how strongly the clip and the tested clips are degraded.
        degradation: the name of the nearest tested degradation.
        distance: the distance between `here` and `there`, see `Severity.distance`.
        found: the ranking of the methods on that degradation.
        command: the command that tests the methods under a recipe fitted to the clip.
        tuning: the command that fine-tunes a network for the clip.
    """

    clip: str
    here: Severity
    degradation: str
    there: Severity
    distance: float
    found: tuple[answer.Answer, ...]
    command: str
    tuning: str = "vsr tune"

    @property
    def is_near(self) -> bool:
        """Whether the tested degradation is near enough to recommend its best method.

        At larger distances, a fixed choice of method does better.
        """
        return self.distance < NEAR

    def text(self) -> str:
        lines = [
            f"{self.clip}: {self.here}.",
            f"The nearest tested degradation is {self.degradation}: {self.there}.",
            f"Its distance is {self.distance:.2f}, "
            f"{near(self.distance)} (1 is twice the blur or noise, or half the bit rate).",
        ]
        if not self.is_near:
            return "\n".join(
                [
                    *lines,
                    "No tested degradation is near, so no method is recommended. Run: "
                    f"{self.tuning}",
                ]
            )
        lines += [answer.sentence(self.found), f"To be sure, run: {self.command}"]
        return "\n".join(filter(None, [answer.caveat(self.found), *lines]))

    def as_json(self) -> dict[str, object]:
        ranking = self.found[0]
        gain = ranking.best.gain
        timing = ranking.best.cell.timing
        interval = gain and {
            "mean": gain.mean,
            "low": gain.low,
            "high": gain.high,
            "over": ranking.reference,
        }
        return {
            "clip": self.clip,
            "degradation": self.degradation,
            "away": round(self.distance, 4),
            "method": ranking.best.method,
            ranking.metric.name: ranking.best.value,
            "gain": interval,
            "recommended": ranking.recommended.method,
            "next": ranking.ranked[1].method,
            "not_told_apart": list(ranking.level),
            "seconds_per_frame": timing.seconds_per_frame if timing else None,
            "sure": self.command,
            "near": self.is_near,
            "tune": self.tuning,
            "small_networks": bool(answer.caveat(self.found)),
        }


def pick(
    one: Diagnosis, params: Params, cells: Sequence[Cell], metric: str, clip: str, scale: int
) -> Pick:
    """Pick the best method for a clip from existing results on the nearest tested degradation.

    Args:
        one: the clip's diagnosis.
        params: params.yaml, which names the tested degradations.
        cells: the results.
        metric: the metric to rank the methods by.
        clip: the clip's path, for the command.
        scale: the upscaling factor.

    Raises:
        VSRError: the clip's blur cannot be estimated, or no tested degradation of this scale has
            results of two methods.
    """
    here = one.severity
    if here is None:
        raise VSRError(
            f"the blur of {one.name} cannot be estimated ({one.unknown.get('blur', '')}): "
            "give a clip with more detail."
        )
    options = []
    entrants = Lineup(params)
    for pair in tables.tested_pairs(params):
        if not reduces(params, pair.degradation, scale):
            continue
        rankings = answer.answers(
            entrants, [pair], list(params.tested), cells, metric, ranks_all=True
        )
        on_pair = [
            cell
            for cell in cells
            if (cell.corpus, cell.degradation) == (pair.corpus, pair.degradation)
        ]
        there = (
            footage_ranking.reproduced(on_pair, params.recipes[pair.degradation])
            if rankings
            else None
        )
        if there:
            options.append((here.distance(there), pair.degradation, there, tuple(rankings)))
    if not options:
        raise VSRError(
            f"no tested degradation of scale {scale} has results of two methods by {metric}: "
            "run `vsr repro`."
        )
    # A degradation on which only small networks were compared counts only if there is no other.
    pretrained = [
        option for option in options if any(entry.cell.weights for entry in option[3][0].ranked)
    ]
    distance, degradation, there, best = min(pretrained or options, key=lambda option: option[:2])
    numbered = (f"mine{number or ''}" for number in itertools.count())
    name = next(name for name in numbered if name not in params.recipes)
    command = (
        f"vsr diagnose {shlex.quote(clip)} --recipe {name} --scale {scale} && vsr repro "
        f"--suite {name}"
    )
    tuning = f"vsr tune {shlex.quote(clip)} tuned" + f" --scale {scale}" * (scale in (1, 2))
    return Pick(one.name, here, degradation, there, distance, best, command, tuning)

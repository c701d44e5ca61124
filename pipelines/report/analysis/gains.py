"""Each result's gain over bicubic, and its rank among the results of its test pair."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from pipelines.evaluation.results import Cell
from pipelines.params import Params
from pipelines.report.analysis import lineup, tables, titles
from pipelines.report.analysis.lineup import Lineup, Outcome
from pipelines.report.analysis.tables import Pair
from pipelines.restoring.any_rate import INTERPOLATED


@dataclass(frozen=True)
class Gain:
    """Where a result's row stands on its test pair, by one metric. All seeds of a row share it.

    `over_reference` is its `value` minus that of the method `reference`, so it is 0 for that method
    itself, and negative for a gain in a metric where lower is better. `reference_name` is that
    method in words. All three are None if the pair has no `reference`.

    `rank` counts from 1 among `rivals` rows, and equal values share one. It is None for a row that
    stands apart as a reference. `deviation` is that of `value` over its `seeds`, if there are several.
    """

    value: float
    rank: int | None
    rivals: int
    over_reference: float | None
    reference: str | None
    reference_name: str | None
    deviation: float | None = None
    seeds: int = 1


def of_cells(
    params: Params, cells: Sequence[Cell], metric: str = "psnr"
) -> dict[tuple[str, str, str], Gain]:
    """Return the gain and rank of each result, by (method, corpus, degradation).

    `cells` come from `same_frames.current`, and are scored by their corpus's first protocol. A result
    is left out if it lacks the metric or does not compete. All are left out if the metric has no
    known direction. The results of each pair are ordered as in `best_first`, references last.
    """
    entrants = Lineup(params)
    gains = {}
    for pair in tables.tested_pairs(params):
        outcomes = best_first(entrants, pair, params.tested, cells, metric)
        apart = references(entrants, pair, outcomes)
        outcomes.sort(key=lambda outcome: outcome.entrant.name in apart)
        values = [outcome.cell.protocols[pair.protocol].metrics[metric] for outcome in outcomes]
        base = reference(params, pair, cells, metric)
        base_value = base.protocols[pair.protocol].metrics[metric] if base else None
        for outcome, value in zip(outcomes, values, strict=True):
            spread = outcome.spread(pair.protocol, metric)
            gain = Gain(
                value=value,
                rank=None if outcome.entrant.name in apart else values.index(value) + 1,
                rivals=len(outcomes) - len(apart),
                over_reference=None if base_value is None else value - base_value,
                reference=base.method if base else None,
                reference_name=name_of(base, params) if base else None,
                deviation=spread.deviation if spread else None,
                seeds=len(outcome.seeds),
            )
            for seed in outcome.seeds:
                gains[seed.method, pair.corpus, pair.degradation] = gain
    return gains


def best_first(
    entrants: Lineup, pair: Pair, methods: Iterable[str], cells: Sequence[Cell], metric: str
) -> list[Outcome]:
    """The outcomes of `methods` that can be ranked on a pair by a metric, the best one first."""
    outcomes = entrants.outcomes(methods, cells, pair.corpus, pair.degradation)
    return lineup.best_first(outcomes, pair.protocol, metric, tables.heading(metric).higher)


def references(entrants: Lineup, pair: Pair, outcomes: Sequence[Outcome]) -> set[str]:
    """The names of the entrants that stand apart among the outcomes on a pair."""
    suites = entrants.suites_on(pair.corpus, pair.degradation)
    return entrants.references([outcome.entrant for outcome in outcomes], suites)


def reference(
    params: Params, pair: Pair, cells: Sequence[Cell], metric: str = "psnr"
) -> Cell | None:
    """Return the result over which gains on a test pair are given; None if there is none.

    It is bicubic's. Bicubic cannot restore dropped frames, unless a suite has `any_rate`. It is then
    that of the first cascade that interpolates frames and upscales them bicubically.
    """
    results = dict(tables.scored(pair, list(params.tested), cells)).get(pair.protocol, [])
    scored = [cell for cell, scores in results if metric in scores.metrics and cell.competes]
    for cell in scored:
        if cell.network == "bicubic":
            return cell
    for cell in scored:
        upscaler = titles.options_of(cell, params).get("network", "bicubic")
        if cell.network == "cascade" and upscaler == "bicubic":
            return cell
    return None


def is_interpolated(cell: Cell) -> bool:
    """Whether a result's network got its missing frames from the shared interpolator."""
    return any(note.startswith(INTERPOLATED) for note in cell.notes)


def name_of(base: Cell, params: Params) -> str:
    """Name a `reference` inside a sentence: `bicubic`, or `flow interpolation + bicubic`."""
    if base.network == "bicubic":
        return "flow interpolation + bicubic" if is_interpolated(base) else "bicubic"
    return f"{titles.options_of(base, params).get('interpolate', 'linear')} interpolation + bicubic"

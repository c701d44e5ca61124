"""Each result's gain over bicubic, and its rank among the results of its test pair."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from pipelines.evaluation.results import Cell
from pipelines.params import Params
from pipelines.report.analysis import tables, titles
from pipelines.report.analysis.tables import Pair


@dataclass(frozen=True)
class Gain:
    """Where a result stands on its test pair, by one metric.

    `over_reference` is its `value` minus that of the method `reference`, so it is 0 for that method
    itself, and negative for a gain in a metric where lower is better. `reference_name` is that
    method in words. All three are None if the pair has no `reference`. `rank` counts from 1, and
    equal values share one.
    """

    value: float
    rank: int
    over_reference: float | None
    reference: str | None
    reference_name: str | None


def of_cells(
    params: Params, cells: Sequence[Cell], metric: str = "psnr"
) -> dict[tuple[str, str, str], Gain]:
    """Return the gain and rank of each result, by (method, corpus, degradation).

    `cells` come from `results.current`, and are scored by their corpus's first protocol. A result
    is left out if it lacks the metric or does not compete. All are left out if the
    metric has no known direction.
    """
    higher_is_better = tables.heading(metric).higher
    if higher_is_better is None:
        return {}
    gains = {}
    for pair in tables.tested_pairs(params):
        values = _values(params, pair, cells, metric)
        base = reference(params, pair, cells, metric)
        for method, value in values.items():
            if higher_is_better:
                ahead = sum(other > value for other in values.values())
            else:
                ahead = sum(other < value for other in values.values())
            if base is None:
                gain = Gain(value, ahead + 1, None, None, None)
            else:
                over_base = value - values[base.method]
                gain = Gain(value, ahead + 1, over_base, base.method, name_of(base, params))
            gains[method, pair.corpus, pair.degradation] = gain
    return gains


def reference(
    params: Params, pair: Pair, cells: Sequence[Cell], metric: str = "psnr"
) -> Cell | None:
    """Return the result over which gains on a test pair are given; None if there is none.

    It is bicubic's. Bicubic cannot restore dropped frames, so under temporal subsampling it is that
    of the first cascade that interpolates frames and then upscales them bicubically.
    """
    by_method = {cell.method: cell for cell in tables.on_pair(cells, pair)}
    scored = [by_method[method] for method in _values(params, pair, cells, metric)]
    for cell in scored:
        if cell.network == "bicubic":
            return cell
    for cell in scored:
        upscaler = titles.options_of(cell, params).get("network", "bicubic")
        if cell.network == "cascade" and upscaler == "bicubic":
            return cell
    return None


def name_of(base: Cell, params: Params) -> str:
    """Name a `reference` inside a sentence: `bicubic`, or `flow interpolation + bicubic`."""
    if base.network == "bicubic":
        return "bicubic"
    return f"{titles.options_of(base, params).get('interpolate', 'linear')} interpolation + bicubic"


def _values(params: Params, pair: Pair, cells: Sequence[Cell], metric: str) -> dict[str, float]:
    """The metric's value of each method that competes on a pair, in the order of params.yaml."""
    scored = dict(tables.scored(pair, list(params.tested), cells)).get(pair.protocol, [])
    values = {}
    for cell, scores in scored:
        if metric in scores.metrics and cell.competes:
            values[cell.method] = scores.metrics[metric]
    return values

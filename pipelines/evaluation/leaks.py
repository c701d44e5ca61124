"""Marks the results of networks that may have been trained on their test clips."""

from __future__ import annotations

from collections.abc import Iterable

from pipelines.evaluation.results import LEAKED, Cell
from pipelines.params import Params, overlaps


def marked(cells: Iterable[Cell], loaded: Params) -> list[Cell]:
    """Return the results, with the caveat `LEAKED` where `overlaps.may_have_seen` holds."""
    results = []
    for cell in cells:
        if LEAKED not in cell.caveats and overlaps.may_have_seen(loaded, cell.method, cell.corpus):
            cell = cell.model_copy(update={"caveats": (*cell.caveats, LEAKED)})
        results.append(cell)
    return results

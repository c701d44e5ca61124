"""Collects what must stand beside a score wherever it is shown without a table's footnotes."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from pipelines.evaluation.results import DIVERGED, Cell
from pipelines.report.analysis import lineup, tables
from pipelines.report.analysis.lineup import Lineup

ByPair = Mapping[tuple[str, str], tuple[str, ...]]
"""The texts of a method's marks, by corpus and degradation."""


@dataclass(frozen=True)
class Marks:
    """Why a result cannot be compared with the others of its test pair as it is.

    Attributes:
        other_budget: the respects in which its method was not trained like them.
        caveats: its warnings, such as that it or another of its seeds diverged.
    """

    other_budget: tuple[str, ...] = ()
    caveats: tuple[str, ...] = ()

    @property
    def texts(self) -> tuple[str, ...]:
        """The marks in the words of the tables."""
        return tuple(filter(None, (lineup.mark(self.other_budget), *self.caveats)))


def of_results(entrants: Lineup, cells: Iterable[Cell]) -> dict[tuple[str, str, str], Marks]:
    """The marks of each result that has any, by its method, corpus and degradation."""
    by_pair = defaultdict(list)
    tested = entrants.params.tested
    for cell in cells:
        if cell.method in tested and not cell.outdated:
            by_pair[cell.corpus, cell.degradation].append(cell)
    found = {}
    for (corpus, degradation), rivals in by_pair.items():
        other_budgets = entrants.other_budgets_among(rivals)
        for cell in rivals:
            caveats = [DIVERGED] if cell.reason == DIVERGED else tables.caveats_of(cell)
            marks = Marks(other_budgets.get(cell.method, ()), tuple(caveats))
            if marks.texts and (cell.applicable or cell.reason == DIVERGED):
                found[cell.method, corpus, degradation] = marks
    return found


def of_rows(entrants: Lineup, cells: Iterable[Cell]) -> dict[str, ByPair]:
    """For each marked method, the marks of all scores of its row, which a chart draws as one."""
    found: dict[str, dict[tuple[str, str], tuple[str, ...]]] = {}
    scored = (cell for cell in cells if cell.applicable)
    for (method, corpus, degradation), marks in of_results(entrants, scored).items():
        for member in entrants[method].members:
            by_pair = found.setdefault(member, {})
            texts = *by_pair.get((corpus, degradation), ()), *marks.texts
            by_pair[corpus, degradation] = tuple(dict.fromkeys(texts))
    return dict(found)

"""Marks the best and the second-best value of each metric among competing scores."""

from __future__ import annotations

from collections.abc import Container, Iterable, Sequence

from pipelines.evaluation.results import Cell, ClipScores
from pipelines.report.analysis.tables.parts import Entry, Heading, Mark


def rank(values: Sequence[float | None], metric: Heading) -> list[Mark]:
    """Mark the best and the second-best values of a column.

    Values are compared as displayed, so equal values share a rank. A single value is not ranked,
    and neither is a metric without a known direction.
    """
    rounded = {}
    for index, value in enumerate(values):
        if value is not None:
            rounded[index] = round(value, metric.decimals)
    marks: list[Mark] = [""] * len(values)
    if metric.higher is None or len(rounded) < 2:
        return marks
    best_first = sorted(set(rounded.values()), reverse=metric.higher)
    for index, value in rounded.items():
        if value == best_first[0]:
            marks[index] = "best"
        elif value == best_first[1]:
            marks[index] = "second"
    return marks


def rank_scores(
    scores: Sequence[ClipScores | None], metrics: Sequence[Heading], unranked: Container[int] = ()
) -> list[tuple[Entry, ...]]:
    """Turn the scores of competing methods into table entries, and mark the two best per metric.

    The result has one tuple for each item of `scores`, with one entry per metric. The tuple is
    empty where the item is None. The items at the indices `unranked` get entries but no marks; see
    `unranked_among`.
    """
    entries: list[list[Entry]] = [[] for _ in scores]
    for metric in metrics:
        values = [_value(score, metric) for score in scores]
        competing = [None if index in unranked else value for index, value in enumerate(values)]
        for index, mark in enumerate(rank(competing, metric)):
            if scores[index]:
                entries[index].append(Entry(metric, values[index], mark))
    return [tuple(of_score) for of_score in entries]


def _value(scores: ClipScores | None, metric: Heading) -> float | None:
    return scores.metrics.get(metric.name) if scores else None


def unranked_among(cells: Iterable[Cell | None], references: Container[str]) -> set[int]:
    """The indices of the results that are not ranked: see `Cell.competes`, and the `references`."""
    indices = set()
    for index, cell in enumerate(cells):
        if cell and (not cell.competes or cell.method in references):
            indices.add(index)
    return indices

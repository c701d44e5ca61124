"""Tables of all metrics per test pair, with differences from a reference, and the CSV export."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace

import pandas as pd

from pipelines.evaluation.results import Cell, Scores
from pipelines.params import Params
from pipelines.report.analysis import tables
from pipelines.report.analysis.lineup import Lineup, by_clip
from pipelines.report.analysis.statistics import Difference, Spread, over_seeds, paired
from pipelines.report.analysis.tables import Group, Heading, Pair, Place, Row
from pipelines.support.spreadsheets import as_text


@dataclass(frozen=True)
class Overview:
    """A table of a test pair under one protocol: one row per method, one column per metric.

    Differences are from the method `reference`, which is None if there is nothing to compare.
    `notes` are the footnotes. `seeds` has each experiment that was repeated with several seeds,
    with the spread of each metric over them.
    """

    pair: Pair
    reference: str | None
    metrics: tuple[Heading, ...]
    rows: tuple[Row, ...]
    notes: tuple[str, ...]
    seeds: tuple[tuple[str, dict[str, Spread]], ...]

    @property
    def groups(self) -> list[Group]:
        """The table's column groups: a single one with all metrics."""
        return [Group(self.metrics, {})]


def overviews(
    entrants: Lineup, pair: Pair, methods: Sequence[str], cells: Iterable[Cell]
) -> list[Overview]:
    """Build a table of all metrics on a test pair for each protocol, the pair's own first.

    The reference is the first method that was scored on whole clips.

    Args:
        entrants: says which methods are seeds of one another, and which are references.
        pair: the test pair.
        methods: method names, in the order of params.yaml.
        cells: results; other methods and pairs are ignored.
    """
    return [
        _overview(entrants, Pair(pair.corpus, pair.degradation, protocol), results)
        for protocol, results in tables.scored(pair, methods, cells)
    ]


def _overview(entrants: Lineup, pair: Pair, results: Sequence[tuple[Cell, Scores]]) -> Overview:
    cells = [cell for cell, _ in results]
    scores = [method_scores for _, method_scores in results]
    metrics = tables.headings(tables.metrics_in(scores))
    notes: list[str] = []
    unranked = tables.unranked_among(cells, entrants.references_among(cells))
    ranked = tables.rank_scores(scores, metrics, unranked)
    competing = [cell for cell in cells if cell.competes]
    reference = competing[0] if len(competing) > 1 else None
    rows = []
    for (cell, method_scores), entries in zip(results, ranked, strict=True):
        explained = tables.explained(entries, method_scores, notes)
        if reference and cell is not reference and cell.competes:
            explained = tuple(
                replace(
                    entry,
                    difference=difference(entrants, cell, reference, pair.protocol, entry.metric),
                )
                for entry in explained
            )
        rows.append(Row(cell.method, "", (Place(explained),)))
    repeated = []
    methods = [cell.method for cell in cells]
    for outcome in entrants.outcomes(methods, cells, pair.corpus, pair.degradation):
        spreads = over_seeds(outcome.seeds, pair.protocol)
        if len(outcome.seeds) > 1 and spreads:
            repeated.append((outcome.cell.method, spreads))
    reference_name = reference.method if reference else None
    return Overview(pair, reference_name, metrics, tuple(rows), tuple(notes), tuple(repeated))


def difference(
    entrants: Lineup, one: Cell, reference: Cell, protocol: str, metric: Heading
) -> Difference | None:
    """Return the paired difference `one` minus `reference` in a metric, over their common clips.

    Each result is that of a single seed, so between two trained networks it is not significant. It
    is None if the metric's direction is unknown, if either side has no mean, or if no common clip
    has a value, as for set-level metrics.
    """
    scores, reference_scores = one.protocols[protocol], reference.protocols[protocol]
    if metric.name not in scores.metrics or metric.name not in reference_scores.metrics:
        return None
    values, reference_values = by_clip(scores, metric.name), by_clip(reference_scores, metric.name)
    if metric.higher is None or not values.keys() & reference_values.keys():
        return None
    found = paired(values, reference_values, metric.higher, metric.resolution)
    are_trained = entrants[one.method].is_trained and entrants[reference.method].is_trained
    return found.of_one_seed() if are_trained else found


COLUMNS = [
    "method",
    "corpus",
    "degradation",
    "split",
    "trained_on",
    "protocol",
    "metric",
    "clip",
    "frames",
    "lossless",
    "value",
    "missing",
]
COLUMNS += ["reference", "difference", "low", "high", "published", "comparable", "notes", "verdict"]
COLUMNS += ["other_budget", "caveats"]


def long(
    params: Params, pairs: Iterable[Pair], methods: Sequence[str], cells: Sequence[Cell]
) -> pd.DataFrame:
    """Return all results as a long table, with one value per row.

    There is a row per method, corpus, degradation, protocol, metric and clip; `clip` is empty for
    the mean. `missing` says why there is no value. A method that does not apply to a pair has one
    row. Rows of means also have the `difference` from the method `reference` with the ends of its
    interval, and the `published` figure with whether it is comparable and its `verdict`. Costs are
    listed as metrics without a protocol. `other_budget` names the respects in which the method was
    not trained like the others on the pair, and `caveats` has the warnings of its result.
    """
    rows: list[dict[str, object]] = []
    entrants = Lineup(params)
    for pair in pairs:
        results = {cell.method: cell for cell in tables.on_pair(cells, pair)}
        other_budgets = entrants.other_budgets_among([*results.values()])
        for row in _rows(entrants, pair, methods, cells):
            cell = results[str(row["method"])]
            row["other_budget"] = ", ".join(other_budgets.get(cell.method, ()))
            row["caveats"] = "; ".join(tables.caveats_of(cell))
            rows.append(row)
    numbers = ["value", "difference", "low", "high", "published"]
    return (
        pd.DataFrame(rows, columns=COLUMNS)
        .astype(dict.fromkeys(numbers, float))
        .astype({"frames": "Int64", "lossless": "Int64"})
    )


def csv(
    params: Params, pairs: Iterable[Pair], methods: Sequence[str], cells: Sequence[Cell]
) -> str:
    """Return the `long` table as CSV text with full precision.

    Clip names and notes are escaped so that spreadsheets do not read them as formulas.
    """
    table = long(params, pairs, methods, cells)
    texts = {column: table[column].map(as_text) for column in ("clip", "missing", "notes")}
    return table.assign(**texts).to_csv(index=False, lineterminator="\n")


def _rows(
    entrants: Lineup, pair: Pair, methods: Sequence[str], cells: Sequence[Cell]
) -> Iterator[dict[str, object]]:
    """Yield the rows of the `long` table for one test pair: first the costs, then the scores."""
    pair_cells = tables.on_pair(cells, pair)
    for cell in pair_cells:
        if not cell.applicable:
            yield {**_common_columns(cell), "missing": cell.why_no_scores}
        costs = cell.cost.model_dump(exclude={"lr"}) if cell.cost else {}
        if cell.timing:
            costs["seconds_per_frame"] = cell.timing.seconds_per_frame
        for name, value in costs.items():
            yield {**_common_columns(cell), "metric": name, "value": value}
    by_method = {cell.method: cell for cell in pair_cells}
    for table in overviews(entrants, pair, methods, pair_cells):
        for row in table.rows:
            for entry in row.entries:
                yield from _score_rows(entrants.params, table, by_method[row.name], entry)


def _score_rows(
    params: Params, table: Overview, cell: Cell, entry: tables.Entry
) -> Iterator[dict[str, object]]:
    """Yield the row of a method's mean in one metric, then a row for each clip that has a value."""
    protocol, metric = table.pair.protocol, entry.metric.name
    scores = cell.protocols[protocol]
    common = _common_columns(cell) | {"protocol": protocol, "metric": metric}
    mean = common | {"clip": "", "frames": scores.frames, "lossless": scores.lossless}
    mean["value"] = entry.value
    if entry.value is None:
        mean["missing"] = "; ".join(table.notes[number - 1] for number in entry.notes)
    if entry.difference:
        mean["reference"] = table.reference
        mean["difference"] = entry.difference.mean
        mean["low"] = entry.difference.low
        mean["high"] = entry.difference.high
    published = tables.beside(params, cell, protocol, entry, [])
    if published:
        mean["published"] = published.value
        mean["comparable"] = "yes" if published.comparable else "no"
        mean["verdict"] = published.verdict
    yield mean
    for clip, value in sorted(by_clip(scores, metric).items()):
        counts = {"frames": scores.clips[clip].frames, "lossless": scores.clips[clip].lossless}
        yield common | {"clip": clip, "value": value} | counts


def _common_columns(cell: Cell) -> dict[str, object]:
    """The columns of the `long` table that are the same in all rows of one result."""
    about = {
        "method": cell.method,
        "corpus": cell.corpus,
        "degradation": cell.degradation,
        "split": cell.split,
    }
    return about | {"trained_on": cell.trained_on, "notes": "; ".join(cell.notes)}

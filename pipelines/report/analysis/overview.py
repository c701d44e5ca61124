"""Tables of all metrics per test pair, with differences from a reference, and the CSV export."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

import pandas as pd

from pipelines.evaluation.results import Cell, Scores
from pipelines.params import Params
from pipelines.report.analysis import tables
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
    pair: Pair,
    methods: Sequence[str],
    cells: Iterable[Cell],
    replicates: Mapping[str, Sequence[str]],
) -> list[Overview]:
    """Build a table of all metrics on a test pair for each protocol, the pair's own first.

    The reference is the first method that was scored on whole clips.

    Args:
        pair: the test pair.
        methods: method names, in the order of params.yaml.
        cells: results; other methods and pairs are ignored.
        replicates: names of experiments that differ only in their seed, by the name of the first.
    """
    return [
        _overview(Pair(pair.corpus, pair.degradation, protocol), results, replicates)
        for protocol, results in tables.scored(pair, methods, cells)
    ]


def _overview(
    pair: Pair, results: Sequence[tuple[Cell, Scores]], replicates: Mapping[str, Sequence[str]]
) -> Overview:
    scores = [method_scores for _, method_scores in results]
    metrics = tables.headings(tables.metrics_in(scores))
    notes: list[str] = []
    unranked = tables.unranked_among(cell for cell, _ in results)
    ranked = tables.rank_scores(scores, metrics, unranked)
    competing = [(cell, method_scores) for cell, method_scores in results if cell.competes]
    reference, reference_scores = competing[0] if len(competing) > 1 else (None, None)
    rows = []
    for (cell, method_scores), entries in zip(results, ranked, strict=True):
        explained = tables.explained(entries, method_scores, notes)
        if reference_scores and cell is not reference and cell.competes:
            explained = tuple(
                replace(entry, difference=difference(method_scores, reference_scores, entry.metric))
                for entry in explained
            )
        rows.append(Row(cell.method, "", (Place(explained),)))
    repeated = []
    for name, group in replicates.items():
        spreads = over_seeds([cell for cell, _ in results if cell.method in group], pair.protocol)
        if any(spread.n > 1 for spread in spreads.values()):
            repeated.append((name, spreads))
    reference_name = reference.method if reference else None
    return Overview(pair, reference_name, metrics, tuple(rows), tuple(notes), tuple(repeated))


def difference(one: Scores, reference: Scores, metric: Heading) -> Difference | None:
    """Return the paired difference `one` minus `reference` in a metric, over their common clips.

    It is None if the metric's direction is unknown, if either side has no mean, or if no common
    clip has a value, as for set-level metrics.
    """
    if metric.name not in one.metrics or metric.name not in reference.metrics:
        return None
    values, reference_values = by_clip(one, metric.name), by_clip(reference, metric.name)
    if metric.higher is None or not values.keys() & reference_values.keys():
        return None
    return paired(values, reference_values, metric.higher, metric.resolution)


def by_clip(scores: Scores, metric: str) -> dict[str, float]:
    """The value of a metric on each clip that has one."""
    return {
        clip: clip_scores.metrics[metric]
        for clip, clip_scores in scores.clips.items()
        if metric in clip_scores.metrics
    }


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


def long(
    params: Params, pairs: Iterable[Pair], methods: Sequence[str], cells: Sequence[Cell]
) -> pd.DataFrame:
    """Return all results as a long table, with one value per row.

    There is a row per method, corpus, degradation, protocol, metric and clip; `clip` is empty for
    the mean. `missing` says why there is no value. A method that does not apply to a pair has one
    row. Rows of means also have the `difference` from the method `reference` with the ends of its
    interval, and the `published` figure with whether it is comparable and its `verdict`. Costs are
    listed as metrics without a protocol.
    """
    rows: list[dict[str, object]] = []
    for pair in pairs:
        rows += _rows(params, pair, methods, cells)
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
    params: Params, pair: Pair, methods: Sequence[str], cells: Sequence[Cell]
) -> Iterator[dict[str, object]]:
    """Yield the rows of the `long` table for one test pair: first the costs, then the scores."""
    pair_cells = tables.on_pair(cells, pair)
    for cell in pair_cells:
        if not cell.applicable:
            yield {**_common_columns(cell), "missing": f"not applicable: {cell.reason}"}
        costs = cell.cost.model_dump(exclude={"lr"}) if cell.cost else {}
        if cell.timing:
            costs["seconds_per_frame"] = cell.timing.seconds_per_frame
        for name, value in costs.items():
            yield {**_common_columns(cell), "metric": name, "value": value}
    by_method = {cell.method: cell for cell in pair_cells}
    for table in overviews(pair, methods, pair_cells, {}):
        for row in table.rows:
            for entry in row.entries:
                yield from _score_rows(params, table, by_method[row.name], entry)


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

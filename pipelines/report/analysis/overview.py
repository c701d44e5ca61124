"""All metrics of the methods on a test pair with their difference from a reference, and every value as CSV."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

import pandas as pd

from pipelines.params import Params
from pipelines.report.analysis import tables
from pipelines.report.analysis.statistics import Difference, Spread, over_seeds, paired
from pipelines.report.analysis.tables import Group, Heading, Pair, Place, Row
from pipelines.results import Cell, Scores
from pipelines.support.spreadsheets import as_text


@dataclass(frozen=True)
class Overview:
    """A test pair scored by one protocol: one row per method, one column per metric. Differences are from the method `reference`."""

    pair: Pair
    reference: str | None
    metrics: tuple[Heading, ...]
    rows: tuple[Row, ...]
    notes: tuple[str, ...]
    seeds: tuple[tuple[str, dict[str, Spread]], ...]

    @property
    def groups(self) -> list[Group]:
        """The only column group."""
        return [Group(self.metrics, {})]


def overviews(
    pair: Pair,
    methods: Sequence[str],
    cells: Iterable[Cell],
    replicates: Mapping[str, Sequence[str]],
) -> list[Overview]:
    """One overview per protocol, the pair's own first. The first scored method is the reference.

    Args:
        pair: the test pair.
        methods: in the order of params.yaml.
        cells: results; other methods and pairs are ignored.
        replicates: names of experiments that differ only in their seed, by the name of the first.
    """
    return [
        _overview(Pair(pair.corpus, pair.degradation, protocol), found, replicates)
        for protocol, found in tables.scored(pair, methods, cells)
    ]


def _overview(
    pair: Pair, found: Sequence[tuple[Cell, Scores]], replicates: Mapping[str, Sequence[str]]
) -> Overview:
    scores = [one for _, one in found]
    metrics = tables.headings(name for one in scores for name in (*one.metrics, *one.skipped))
    notes: list[str] = []
    rows = []
    for (cell, one), entries in zip(found, tables.rank_scores(scores, metrics), strict=True):
        explained = tables.explained(entries, one, notes)
        if one is not scores[0]:
            explained = tuple(
                replace(entry, difference=difference(one, scores[0], entry.metric))
                for entry in explained
            )
        rows.append(Row(cell.method, "", (Place(explained),)))
    reference = found[0][0].method if len(found) > 1 else None
    seeds = [
        (name, over_seeds([cell for cell, _ in found if cell.method in same], pair.protocol))
        for name, same in replicates.items()
    ]
    several = [
        (name, spreads)
        for name, spreads in seeds
        if any(spread.n > 1 for spread in spreads.values())
    ]
    return Overview(pair, reference, metrics, tuple(rows), tuple(notes), tuple(several))


def difference(one: Scores, reference: Scores, metric: Heading) -> Difference | None:
    """The difference of two methods in a metric over their common clips; None without such clips, as for metrics of whole sets."""
    ours, others = (
        {
            clip: found.metrics[metric.name]
            for clip, found in each.clips.items()
            if metric.name in found.metrics
        }
        for each in (one, reference)
    )
    if metric.higher is None or not ours.keys() & others.keys():
        return None
    return paired(ours, others, metric.higher, 0.5 * 10**-metric.decimals)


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
    """Every value, one per row: method x corpus x degradation x protocol x metric x clip, `clip` empty for the mean.

    `missing` says why there is no value. A method that does not apply to a pair has one row. Rows of means also have the
    `difference` from the method `reference` with the ends of its interval, and the `published` figure with whether it is
    comparable and its `verdict`. Costs are listed as metrics without a protocol.
    """
    rows = [row for pair in pairs for row in _rows(params, pair, methods, cells)]
    numbers = ["value", "difference", "low", "high", "published"]
    return (
        pd.DataFrame(rows, columns=COLUMNS)
        .astype(dict.fromkeys(numbers, float))
        .astype({"frames": "Int64", "lossless": "Int64"})
    )


def csv(
    params: Params, pairs: Iterable[Pair], methods: Sequence[str], cells: Sequence[Cell]
) -> str:
    """`long` as CSV with full precision. No name in it is a formula."""
    table = long(params, pairs, methods, cells)
    texts = {column: table[column].map(as_text) for column in ("clip", "missing", "notes")}
    return table.assign(**texts).to_csv(index=False, lineterminator="\n")


def _rows(
    params: Params, pair: Pair, methods: Sequence[str], cells: Sequence[Cell]
) -> Iterator[dict[str, object]]:
    here = [
        cell for cell in cells if (cell.corpus, cell.degradation) == (pair.corpus, pair.degradation)
    ]
    for cell in here:
        if not cell.applicable:
            yield {**_of(cell), "missing": f"not applicable: {cell.reason}"}
        costs = cell.cost.model_dump(exclude={"lr"}) if cell.cost else {}
        if cell.timing:
            costs["seconds_per_frame"] = cell.timing.seconds_per_frame
        for name, value in costs.items():
            yield {**_of(cell), "metric": name, "value": value}
    for table in overviews(pair, methods, here, {}):
        for row in table.rows:
            (cell,) = (cell for cell in here if cell.method == row.name)
            scores = cell.protocols[table.pair.protocol]
            for entry in row.places[0].entries:
                key = {**_of(cell), "protocol": table.pair.protocol, "metric": entry.metric.name}
                mean = {
                    **key,
                    "clip": "",
                    "frames": scores.frames,
                    "lossless": scores.lossless,
                    "value": entry.value,
                }
                if entry.value is None:
                    mean["missing"] = "; ".join(table.notes[number - 1] for number in entry.notes)
                if entry.difference:
                    mean |= {"reference": table.reference, "difference": entry.difference.mean}
                    mean |= {"low": entry.difference.low, "high": entry.difference.high}
                if beside := tables.beside(params, cell, table.pair.protocol, entry, []):
                    mean |= {
                        "published": beside.value,
                        "comparable": "yes" if beside.comparable else "no",
                    }
                    mean["verdict"] = beside.verdict
                yield mean
                for clip, one in sorted(scores.clips.items()):
                    if entry.metric.name in one.metrics:
                        yield {
                            **key,
                            "clip": clip,
                            "frames": one.frames,
                            "lossless": one.lossless,
                            "value": one.metrics[entry.metric.name],
                        }


def _of(cell: Cell) -> dict[str, object]:
    about = {
        "method": cell.method,
        "corpus": cell.corpus,
        "degradation": cell.degradation,
        "split": cell.split,
    }
    return about | {"trained_on": cell.trained_on, "notes": "; ".join(cell.notes)}

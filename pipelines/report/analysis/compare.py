"""Compares methods with a reference on each test pair: paired differences with their interval, and cost, as a table, JSON or CSV."""

from __future__ import annotations

import csv
import io
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass

from rich.table import Table
from rich.text import Text

from pipelines import metrics as registry
from pipelines.evaluation import protocols
from pipelines.params import Params
from pipelines.report.analysis import statistics, tables
from pipelines.report.analysis.facts import significant
from pipelines.report.analysis.overview import difference
from pipelines.report.analysis.statistics import Difference, Spread
from pipelines.results import Cell, Scores
from pipelines.support.errors import VSRError, unknown
from pipelines.support.spreadsheets import as_text


@dataclass(frozen=True)
class Value:
    """The value of a method in one metric. `difference` is from the reference over their common clips; the reference itself and metrics
    of whole test sets have none. `why` says why a value is missing."""

    value: float | None
    difference: Difference | None = None
    why: str | None = None


@dataclass(frozen=True)
class Standing:
    """A method on a test pair: one value per metric, or the reason why it has none."""

    method: str
    cell: Cell | None
    values: tuple[Value, ...]
    missing: str | None = None


@dataclass(frozen=True)
class Comparison:
    """Methods on a test pair; the first is the reference. `seeds` has the spread over seeds of repeated experiments, by method and
    metric."""

    pair: tables.Pair
    metrics: tuple[tables.Heading, ...]
    rows: tuple[Standing, ...]
    seeds: Mapping[str, Mapping[str, Spread]]


def compare(
    params: Params,
    cells: Sequence[Cell],
    methods: Sequence[str],
    metrics: Sequence[str] = ("psnr", "ssim"),
    *,
    corpora: Sequence[str] = (),
    degradations: Sequence[str] = (),
    protocol: str | None = None,
) -> list[Comparison]:
    """Compare methods on every test pair where at least two of them apply and one has a result.

    Args:
        params: params.yaml, which names the methods and the pairs.
        cells: the results.
        methods: experiments and baselines; the first is the reference.
        metrics: names of metrics.
        corpora, degradations: the pairs to compare on; all tested ones if empty.
        protocol: scores by this protocol; each corpus's first if None.

    Raises:
        VSRError: a name is unknown, a method has no result on any of these pairs, or two methods have no common clip.
    """
    methods = list(dict.fromkeys(methods))
    _check(params, methods, corpora, degradations)
    heads = tuple(tables.heading(registry.get(name).name) for name in dict.fromkeys(metrics))
    pairs = [
        tables.Pair(pair.corpus, pair.degradation, protocols.get(protocol or pair.protocol).name)
        for pair in tables.tested_pairs(params)
        if pair.corpus in (corpora or [pair.corpus])
        and pair.degradation in (degradations or [pair.degradation])
    ]
    found = tables.find(cells)
    for method in methods:
        own = [
            cell for pair in pairs if (cell := found.get((method, pair.corpus, pair.degradation)))
        ]
        if not any(cell.applicable for cell in own):
            raise _no_result(method, pairs, own)
    repeated = {
        name: names
        for names in statistics.replicates(params).values()
        for name in names
        if name in methods
    }
    compared = []
    for pair in pairs:
        here = [found.get((method, pair.corpus, pair.degradation)) for method in methods]
        able = [cell for cell in here if cell is None or cell.applicable]
        if len(able) > 1 and any(able):
            seeds = {
                method: _over_seeds(repeated[method], found, pair)
                for method in methods
                if method in repeated
            }
            rows = tuple(
                _row(method, cell, here[0], heads, pair)
                for method, cell in zip(methods, here, strict=True)
            )
            compared.append(Comparison(pair, heads, rows, seeds))
    return compared


def _check(
    params: Params, methods: Sequence[str], corpora: Sequence[str], degradations: Sequence[str]
) -> None:
    """Check that all names are known, and that there are two methods or more."""
    if len(methods) == 1 and methods[0] in params.tested or not methods:
        raise VSRError(
            f"there is only {methods[0] if methods else 'nothing'} to compare: name at least two experiments or baselines."
        )
    for kind, names, known in (
        ("experiment or baseline", methods, params.tested),
        ("tested corpus", corpora, params.tests.corpora),
        ("tested degradation", degradations, params.tests.degradations),
    ):
        for name in names:
            if name not in known:
                raise unknown(kind, name, known)


def _over_seeds(
    names: Sequence[str], found: Mapping[tuple[str, str, str], Cell], pair: tables.Pair
) -> dict[str, Spread]:
    cells = (cell for name in names if (cell := found.get((name, pair.corpus, pair.degradation))))
    return statistics.over_seeds(cells, pair.protocol)


def _no_result(method: str, pairs: Sequence[tables.Pair], cells: Sequence[Cell]) -> VSRError:
    where = f"{pairs[0].corpus}/{pairs[0].degradation}" + (
        f" and {len(pairs) - 1} more" if len(pairs) > 1 else ""
    )
    if len(cells) == len(pairs):
        return VSRError(
            f"{method} cannot be tested on {where} ({cells[0].reason}): choose other pairs."
        )
    return VSRError(f"{method} has no result on {where}: run `vsr repro {method}`.")


def _row(
    method: str,
    cell: Cell | None,
    reference: Cell | None,
    metrics: Sequence[tables.Heading],
    pair: tables.Pair,
) -> Standing:
    missing = tables.why_missing(cell, pair.protocol)
    if cell is None or missing:
        return Standing(method, cell, (), missing)
    scores = cell.protocols[pair.protocol]
    against = (
        reference.protocols.get(pair.protocol) if reference and reference is not cell else None
    )
    if reference and against and not scores.clips.keys() & against.clips.keys():
        raise VSRError(
            f"{method} and {reference.method} have no common clip on {pair.label}: "
            f"run `vsr repro {method} {reference.method}` to score both on the same ones."
        )
    return Standing(method, cell, tuple(_value(metric, scores, against) for metric in metrics))


def _value(metric: tables.Heading, scores: Scores, against: Scores | None) -> Value:
    value = scores.metrics.get(metric.name)
    if value is None:
        reason = scores.skipped.get(metric.name)
        return Value(None, why=f"skipped, {reason}" if reason else "not computed")
    return Value(value, difference(scores, against, metric) if against else None)


# ---------------------------------------------------------------- for the terminal, JSON and CSV

COLUMNS = (
    *(
        "corpus",
        "degradation",
        "protocol",
        "method",
        "reference",
        "metric",
        "value",
        "difference",
        "low",
        "high",
        "clips",
    ),
    *("verdict", "why", "seeds", "seeds_mean", "seeds_deviation"),
    *("parameters", "gmacs", "seconds_per_frame", "device", "lr_height", "lr_width"),
)


def records(compared: Iterable[Comparison]) -> list[dict[str, object]]:
    """One mapping of `COLUMNS` per pair, method and metric. Missing values are None."""
    found = []
    for each in compared:
        for row in each.rows:
            values = row.values or tuple(Value(None, why=row.missing) for _ in each.metrics)
            for metric, value in zip(each.metrics, values, strict=True):
                repeated = each.seeds.get(row.method, {}).get(metric.name)
                filled: dict[str, object] = {
                    "corpus": each.pair.corpus,
                    "degradation": each.pair.degradation,
                    "protocol": each.pair.protocol,
                    "method": row.method,
                    "reference": each.rows[0].method,
                    "metric": metric.name,
                    "value": value.value,
                    "why": value.why,
                    **_cost(row.cell),
                }
                if value.difference:
                    filled |= {"difference": value.difference.mean, **asdict(value.difference)}
                if repeated is not None:
                    filled |= {
                        "seeds": repeated.n,
                        "seeds_mean": repeated.mean,
                        "seeds_deviation": repeated.deviation,
                    }
                found.append({column: filled.get(column) for column in COLUMNS})
    return found


def _cost(cell: Cell | None) -> dict[str, object]:
    found: dict[str, object] = {}
    if cell and cell.lr:
        found |= {"lr_height": cell.lr[0], "lr_width": cell.lr[1]}
    if cell and cell.cost:
        found |= {"parameters": cell.cost.parameters, "gmacs": cell.cost.gmacs}
    if cell and cell.timing:
        found |= {"seconds_per_frame": cell.timing.seconds_per_frame, "device": cell.timing.device}
    return found


def as_csv(compared: Iterable[Comparison]) -> str:
    """`records` as CSV with a header."""
    text = io.StringIO()
    writer = csv.DictWriter(text, COLUMNS, lineterminator="\n")
    writer.writeheader()
    writer.writerows(
        {column: as_text(value) for column, value in row.items()} for row in records(compared)
    )
    return text.getvalue()


def terminal(compared: Comparison) -> Table:
    """A comparison for the terminal. Below each value are the difference, its interval and the verdict."""
    pair, reference = compared.pair, compared.rows[0].method
    notes: list[str] = []
    drawn = Table(
        title=Text(f"{pair.label} ({pair.protocol}), differences from {reference}"),
        title_justify="left",
        caption_justify="left",
    )
    drawn.add_column("method", no_wrap=True)
    for metric in compared.metrics:
        drawn.add_column(
            Text(f"{metric.label} {metric.arrow}" + (f"\n{metric.unit}" if metric.unit else "")),
            justify="right",
            overflow="fold",
        )
    drawn.add_column(Text("parameters,\nper frame"), justify="right", overflow="fold")
    for row in compared.rows:
        marks = tables.footnotes(tables.caveats_of(row.cell) if row.cell else [], notes)
        cells = [Text(row.method + "".join(f" [{number}]" for number in marks))]
        if row.missing:
            cells += [
                Text(row.missing, style="dim italic"),
                *(Text("") for _ in compared.metrics[1:]),
            ]
        cells += [
            _text(metric, value, notes)
            for metric, value in zip(compared.metrics, row.values, strict=False)
        ]
        drawn.add_row(*cells, _costs(row.cell), end_section=True)
    notes += _repeated(compared)
    counts = sorted(
        {
            value.difference.clips
            for row in compared.rows
            for value in row.values
            if value.difference
        }
    )
    over = (
        f" over {' or '.join(map(str, counts))} {'clip' if counts == [1] else 'clips'}"
        if counts
        else ""
    )
    lines = [f"[{number}] {note}" for number, note in enumerate(notes, 1)]
    drawn.caption = Text(
        "\n".join(
            [
                f"[…] {statistics.LEVEL:.0%} confidence interval of the paired difference{over}",
                *lines,
            ]
        )
    )
    return drawn


_STYLES = {"better": "green", "worse": "red", "not distinguishable": "dim"}


def _text(metric: tables.Heading, value: Value, notes: list[str]) -> Text:
    if value.value is None:
        (number,) = tables.footnotes([f"{metric.label}: {value.why}"], notes)
        return Text(f"– [{number}]")
    text = Text(metric.write(value.value))
    if (found := value.difference) is None:
        return text
    text.append(f"\n{_signed(metric, found.mean)}")
    if found.low is not None and found.high is not None:
        text.append(f"\n[{_signed(metric, found.low)}, {_signed(metric, found.high)}]")
    return text.append(f"\n{found.verdict}", style=_STYLES[found.verdict])


def _signed(metric: tables.Heading, value: float) -> str:
    """The value with its sign and one decimal more than the metric has."""
    return f"{value:+.{metric.decimals + 1}f}"


def _costs(cell: Cell | None) -> Text:
    cost, timing = (cell.cost, cell.timing) if cell is not None else (None, None)
    lines = [f"{cost.parameters:,}", f"{significant(cost.gmacs, 4)} GMAC"] if cost else []
    lines += [f"{significant(timing.seconds_per_frame)} s {timing.device}"] if timing else []
    return Text("\n".join(lines) or "–")


def _repeated(compared: Comparison) -> list[str]:
    """A line with the spread over seeds for each group of methods that differ only in their seed, with the name of the first."""
    heads = {metric.name: metric for metric in compared.metrics}
    lines: list[str] = []
    shown: list[dict[str, Spread]] = []
    for method, spreads in compared.seeds.items():
        found = {
            name: one
            for name, one in spreads.items()
            if name in heads and one.deviation is not None
        }
        if found and found not in shown:
            shown.append(found)
            values = ", ".join(
                f"{heads[name].label} {heads[name].write(one.mean)} ± {one.deviation:.{heads[name].decimals + 1}f}"
                for name, one in found.items()
            )
            lines.append(
                f"{method} over {next(iter(found.values())).n} seeds, mean ± deviation: {values}"
            )
    return lines

"""Compares methods with a reference on each test pair, as a table, JSON or CSV.

A comparison has the paired differences with their confidence intervals, and the methods' costs.
"""

from __future__ import annotations

import csv
import io
import textwrap
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace

from rich.table import Table
from rich.text import Text

from pipelines.evaluation import metrics as registry
from pipelines.evaluation import protocols
from pipelines.evaluation.results import Cell
from pipelines.params import Params
from pipelines.report.analysis import lineup, statistics, tables, titles
from pipelines.report.analysis.facts import significant
from pipelines.report.analysis.lineup import Lineup
from pipelines.report.analysis.overview import difference
from pipelines.report.analysis.statistics import Difference, Spread
from pipelines.support.errors import VSRError, unknown
from pipelines.support.spreadsheets import as_text


@dataclass(frozen=True)
class Value:
    """A method's value of one metric, and its difference from the reference method.

    `difference` is taken over the common clips; it is None for the reference itself, for
    set-level metrics, and unless both results compete. `why` explains a missing value.
    """

    value: float | None
    difference: Difference | None = None
    why: str | None = None


@dataclass(frozen=True)
class Standing:
    """A method's row in a comparison: one value per metric, or the reason why it has none."""

    method: str
    cell: Cell | None
    values: tuple[Value, ...]
    missing: str | None = None
    other_budget: tuple[str, ...] = ()
    """The respects in which it was not trained like the other methods that are compared."""


@dataclass(frozen=True)
class Comparison:
    """Methods compared on one test pair; the first row is the reference.

    `seeds` has the spread over seeds of repeated experiments, by method and metric. The titles
    name the pair's degradation and each method in words.
    """

    pair: tables.Pair
    metrics: tuple[tables.Heading, ...]
    rows: tuple[Standing, ...]
    seeds: Mapping[str, Mapping[str, Spread]]
    degradation_title: str = ""
    method_titles: Mapping[str, str] = field(default_factory=dict)


def compare(
    params: Params,
    cells: Sequence[Cell],
    methods: Sequence[str],
    metrics: Sequence[str] | None = None,
    *,
    corpora: Sequence[str] = (),
    degradations: Sequence[str] = (),
    protocol: str | None = None,
) -> list[Comparison]:
    """Compare methods on every test pair where at least two of them apply and one has a result.

    A single method is listed on every pair where it has a result.

    Args:
        params: params.yaml, which names the methods and the pairs.
        cells: the results, from `same_frames.current`.
        methods: experiments and baselines; the first is the reference.
        metrics: names of metrics; None for `_usual_metrics`.
        corpora, degradations: the pairs to compare on; all tested ones if empty.
        protocol: the protocol whose scores are compared; None for each corpus's first.

    Raises:
        VSRError: a name is unknown, a method has no result on any of these pairs, or two methods
            have no common clip.
    """
    methods = list(dict.fromkeys(methods))
    _check(params, methods, corpora, degradations)
    pairs = [
        tables.Pair(pair.corpus, pair.degradation, protocols.get(protocol or pair.protocol).name)
        for pair in tables.tested_pairs(params)
        if pair.corpus in (corpora or [pair.corpus])
        and pair.degradation in (degradations or [pair.degradation])
    ]
    if metrics is None:
        shown = [cell for pair in pairs for cell in tables.on_pair(cells, pair)]
        metrics = _usual_metrics([cell for cell in shown if cell.method in methods])
    heads = tuple(tables.heading(registry.get(name).name) for name in dict.fromkeys(metrics))
    cell_index = tables.find(cells)
    for method in methods:
        found = [cell_index.get((method, pair.corpus, pair.degradation)) for pair in pairs]
        method_cells = [cell for cell in found if cell]
        if not any(cell.applicable for cell in method_cells):
            raise _no_result(method, pairs, method_cells)
    entrants = Lineup(params)
    compared = []
    for pair in pairs:
        pair_cells = [cell_index.get((method, pair.corpus, pair.degradation)) for method in methods]
        # A method that was not run, None, may still apply.
        applicable = [cell for cell in pair_cells if cell is None or cell.applicable]
        if len(applicable) >= min(2, len(methods)) and any(applicable):
            seeds: dict[str, dict[str, Spread]] = {}
            for outcome in entrants.outcomes(params.tested, cells, pair.corpus, pair.degradation):
                if len(outcome.seeds) > 1:
                    spreads = statistics.over_seeds(outcome.seeds, pair.protocol)
                    listed = [method for method in methods if method in outcome.entrant.members]
                    seeds |= dict.fromkeys(listed, spreads)
            other_budgets = entrants.other_budgets_among([cell for cell in pair_cells if cell])
            rows = tuple(
                replace(
                    _row(entrants, method, cell, pair_cells[0], heads, pair),
                    other_budget=other_budgets.get(method, ()),
                )
                for method, cell in zip(methods, pair_cells, strict=True)
            )
            degradation_title = titles.of_degradation(params, pair.degradation)
            method_titles = {method: titles.of_method(params, method) for method in methods}
            compared.append(Comparison(pair, heads, rows, seeds, degradation_title, method_titles))
    return compared


def _usual_metrics(cells: Iterable[Cell]) -> list[str]:
    """Those of PSNR and SSIM that any of the results has; without either, all of their metrics."""
    scored = tables.metrics_in(scores for cell in cells for scores in cell.protocols.values())
    usual: list[str] = [name for name in ("psnr", "ssim") if name in scored]
    ranking = [metric.name for metric in tables.headings(scored) if metric.higher is not None]
    return usual or ranking or ["psnr"]


def _check(
    params: Params, methods: Sequence[str], corpora: Sequence[str], degradations: Sequence[str]
) -> None:
    """Check that all names are known, and that there is a method."""
    if not methods:
        raise VSRError("there is nothing to compare: name experiments or baselines.")
    for kind, names, known in (
        ("experiment or baseline", methods, params.tested),
        ("tested corpus", corpora, params.tests.corpora),
        ("tested degradation", degradations, params.tests.degradations),
    ):
        for name in names:
            if name not in known:
                raise unknown(kind, name, known)


def _no_result(method: str, pairs: Sequence[tables.Pair], cells: Sequence[Cell]) -> VSRError:
    """The error for a method without scores on `pairs`; `cells` are its inapplicable results."""
    where = f"{pairs[0].corpus}/{pairs[0].degradation}" + (
        f" and {len(pairs) - 1} more" if len(pairs) > 1 else ""
    )
    if len(cells) == len(pairs):
        return VSRError(
            f"{method} cannot be tested on {where} ({cells[0].reason}): choose other pairs."
        )
    return VSRError(f"{method} has no result on {where}: run `vsr repro {method}`.")


def _row(
    entrants: Lineup,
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
    reference_scores = None
    if reference and reference is not cell and reference.competes and cell.competes:
        reference_scores = reference.protocols.get(pair.protocol)
    if reference and reference_scores and not scores.clips.keys() & reference_scores.clips.keys():
        raise VSRError(
            f"{method} and {reference.method} have no common clip on {pair.label}: "
            f"run `vsr repro {method} {reference.method}` to score both on the same ones."
        )
    values = []
    for metric in metrics:
        change = None
        if reference and reference_scores:
            change = difference(entrants, cell, reference, pair.protocol, metric)
        if metric.name in scores.metrics:
            values.append(Value(scores.metrics[metric.name], change))
        else:
            reason = scores.skipped.get(metric.name)
            values.append(Value(None, why=f"skipped, {reason}" if reason else "not computed"))
    return Standing(method, cell, tuple(values))


# ---------------------------------------------------------------- for the terminal, JSON and CSV

COLUMNS = (
    *("corpus", "degradation", "protocol", "method", "reference", "metric"),
    *("value", "difference", "low", "high", "clips", "verdict", "why"),
    *("seeds", "seeds_mean", "seeds_deviation"),
    *("parameters", "gmacs", "seconds_per_frame", "device", "lr_height", "lr_width"),
    "other_budget",
)


def records(compared: Iterable[Comparison]) -> list[dict[str, object]]:
    """Flatten comparisons into one dict of `COLUMNS` per pair, method and metric.

    Missing values are None.
    """
    rows = []
    for comparison in compared:
        for row in comparison.rows:
            values = row.values or tuple(Value(None, why=row.missing) for _ in comparison.metrics)
            for metric, value in zip(comparison.metrics, values, strict=True):
                repeated = comparison.seeds.get(row.method, {}).get(metric.name)
                filled: dict[str, object] = {
                    "corpus": comparison.pair.corpus,
                    "degradation": comparison.pair.degradation,
                    "protocol": comparison.pair.protocol,
                    "method": row.method,
                    "reference": comparison.rows[0].method,
                    "metric": metric.name,
                    "value": value.value,
                    "why": value.why,
                    "other_budget": ", ".join(row.other_budget) or None,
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
                rows.append({column: filled.get(column) for column in COLUMNS})
    return rows


def _cost(cell: Cell | None) -> dict[str, object]:
    columns: dict[str, object] = {}
    if cell and cell.lr:
        columns |= {"lr_height": cell.lr[0], "lr_width": cell.lr[1]}
    if cell and cell.cost:
        columns |= {"parameters": cell.cost.parameters, "gmacs": cell.cost.gmacs}
    if cell and cell.timing:
        columns |= {
            "seconds_per_frame": cell.timing.seconds_per_frame,
            "device": cell.timing.device,
        }
    return columns


def as_csv(compared: Iterable[Comparison]) -> str:
    """Return the `records` of comparisons as CSV text with a header."""
    text = io.StringIO()
    writer = csv.DictWriter(text, COLUMNS, lineterminator="\n")
    writer.writeheader()
    for row in records(compared):
        writer.writerow({column: as_text(value) for column, value in row.items()})
    return text.getvalue()


_LONGEST_TITLE = 20
"""The characters per line of a method in words."""


def terminal(compared: Comparison) -> Table:
    """Render a comparison as a terminal table.

    Below each value are its difference from the reference, the confidence interval and the verdict.
    """
    pair = compared.pair
    reference = compared.rows[0].method
    title = f"{titles.with_key(compared.degradation_title, pair.label)} ({pair.protocol})"
    if len(compared.rows) > 1:
        title += f", differences from {reference}"
    notes: list[str] = []
    table = Table(
        title=Text(title),
        title_justify="left",
        caption_justify="left",
    )
    table.add_column("method", no_wrap=True)
    for metric in compared.metrics:
        table.add_column(
            Text(f"{metric.label} {metric.arrow}" + (f"\n{metric.unit}" if metric.unit else "")),
            justify="right",
            overflow="fold",
        )
    table.add_column(Text("parameters,\nper frame"), justify="right", overflow="fold")
    for row in compared.rows:
        caveats = tables.caveats_of(row.cell) if row.cell else []
        marks = tables.footnotes(filter(None, [*caveats, lineup.mark(row.other_budget)]), notes)
        words = textwrap.wrap(compared.method_titles.get(row.method, ""), _LONGEST_TITLE)
        name = row.method + "".join(f" [{number}]" for number in marks)
        cells = [Text("\n".join([*words, name]))]
        if row.missing:
            cells += [
                Text(row.missing, style="dim italic"),
                *(Text("") for _ in compared.metrics[1:]),
            ]
        cells += [
            _text(metric, value, notes)
            for metric, value in zip(compared.metrics, row.values, strict=False)
        ]
        table.add_row(*cells, _costs(row.cell), end_section=True)
    notes += _seed_lines(compared)
    legend = f"[…] {statistics.LEVEL:.0%} confidence interval of the paired difference"
    lines = [legend + _over_clips(compared)] if len(compared.rows) > 1 else []
    if any(change.lacks_seeds for change in _differences(compared)):
        lines.append("Between two single trainings, no difference is significant.")
    lines += [f"[{number}] {note}" for number, note in enumerate(notes, 1)]
    table.caption = Text("\n".join(lines))
    return table


def _differences(compared: Comparison) -> list[Difference]:
    found = []
    for row in compared.rows:
        found += [value.difference for value in row.values if value.difference]
    return found


def _over_clips(compared: Comparison) -> str:
    """A phrase such as ` over 4 clips`, for the differences of a comparison; empty without any.

    Where clips are excerpts, it counts their videos, as the intervals do.
    """
    differences = _differences(compared)
    if not differences:
        return ""
    counts = {change.videos for change in differences}
    noun = differences[0].sample + ("" if counts == {1} else "s")
    return f" over {' or '.join(map(str, sorted(counts)))} {noun}"


_STYLES = {"better": "green", "worse": "red", "not distinguishable": "dim"}


def _text(metric: tables.Heading, value: Value, notes: list[str]) -> Text:
    """Format a table cell: the value, with its difference, interval and verdict below it.

    A missing value is shown as a dash, and its reason is appended to the footnotes `notes`.
    """
    if value.value is None:
        (number,) = tables.footnotes([f"{metric.label}: {value.why}"], notes)
        return Text(f"– [{number}]")
    text = Text(metric.write(value.value))
    if (change := value.difference) is None:
        return text
    text.append(f"\n{_format_signed(metric, change.mean)}")
    if change.low is not None and change.high is not None:
        text.append(
            f"\n[{_format_signed(metric, change.low)}, {_format_signed(metric, change.high)}]"
        )
    return text.append(f"\n{change.verdict_text}", style=_STYLES[change.verdict])


def _format_signed(metric: tables.Heading, value: float) -> str:
    """Format a value with its sign and one decimal more than the metric usually shows."""
    return f"{value:+.{metric.decimals + 1}f}"


def _costs(cell: Cell | None) -> Text:
    cost, timing = (cell.cost, cell.timing) if cell is not None else (None, None)
    lines = [f"{cost.parameters:,}", f"{significant(cost.gmacs, 4)} GMAC"] if cost else []
    lines += [f"{significant(timing.seconds_per_frame)} s {timing.device}"] if timing else []
    return Text("\n".join(lines) or "–")


def _seed_lines(compared: Comparison) -> list[str]:
    """Return a line with the mean and deviation over seeds for each group of repeated experiments.

    A line is named after the first compared method of its group.
    """
    heads = {metric.name: metric for metric in compared.metrics}
    lines: list[str] = []
    shown: list[dict[str, Spread]] = []
    for method, spreads in compared.seeds.items():
        selected = {
            name: spread
            for name, spread in spreads.items()
            if name in heads and spread.deviation is not None
        }
        if selected and selected not in shown:
            shown.append(selected)
            values = ", ".join(
                f"{heads[name].label} {heads[name].write(spread.mean)} ± "
                f"{spread.deviation:.{heads[name].decimals + 1}f}"
                for name, spread in selected.items()
            )
            lines.append(
                f"{method} over {next(iter(selected.values())).n} seeds, mean ± deviation: {values}"
            )
    return lines

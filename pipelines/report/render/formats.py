"""Suites as Markdown and terminal tables."""

from __future__ import annotations

import textwrap
from collections.abc import Iterable, Sequence

from rich.console import Console, Group
from rich.table import Table as RichTable
from rich.text import Text

from pipelines.evaluation.results import Cell
from pipelines.params import Params
from pipelines.report.analysis import answer, footage_ranking, summary
from pipelines.report.analysis.tables import REFERENCES, Entry, Place, Row, Table, named, suite
from pipelines.report.analysis.terminal_table import terminal_table
from pipelines.report.papers import verdicts
from pipelines.report.render import rankings, trainings
from pipelines.report.render import summary as summary_table
from pipelines.report.render.markdown_text import escape, grid


def markdown(table: Table) -> str:
    """Render a suite as a Markdown table with footnotes.

    The best value is bold, the second-best underlined.
    """
    header = ["method"]
    for pair in table.pairs:
        words = escape(table.words_for(pair))
        for metric in table.metrics:
            unit = f", {escape(metric.unit)}" if metric.unit else ""
            column = f"{escape(metric.label)} ({escape(pair.protocol)}){unit}"
            header.append(f"{words}<br>{escape(pair.label)}<br>{column}")
    rows = []
    for heading, group in table.sections:
        if heading:
            rows.append([f"*{heading}*", *[""] * (len(header) - 1)])
        rows += [_markdown_row(row, len(table.metrics)) for row in group]
    text = grid(header, rows, len(header) - 1)
    footer = [
        f"<sup>{number}</sup> {escape(note)}<br>" for number, note in enumerate(table.notes, 1)
    ]
    if table.absent:
        footer.append(f"Without results: {escape(table.absent)}<br>")
    if table.unscored:
        footer.append(f"{escape(table.unscored)}<br>")
    return "\n".join([text, *footer, ""]) if footer else text


def _markdown_row(row: Row, metrics: int) -> list[str]:
    """The cells of a method's row: its name, then `metrics` values for each test pair."""
    lines = [escape(line) for line in (row.title, row.key, row.detail, row.note, row.tag) if line]
    lines[0] += _superscripts(row.notes)
    cells = ["<br>".join(lines)]
    for place in row.places:
        if place.missing:
            cells += [f"*{escape(place.missing)}*"] + ["–"] * (metrics - 1)
        else:
            cells += map(_markdown_value, place.entries)
            cells[-1] += _superscripts(place.notes)
    return cells


def _markdown_value(entry: Entry) -> str:
    """A marked value, above its published figure if it has one."""
    marked = {"best": f"**{entry.text}**", "second": f"<ins>{entry.text}</ins>", "": entry.text}
    text = marked[entry.mark] + entry.spread + _superscripts(entry.notes)
    published = entry.published
    if published is None:
        return text
    text += f"<br>{published.text} "
    if published.difference is not None:
        text += f"{entry.metric.write_difference(published.difference)} "
    return text + published.sign + _superscripts(published.notes)


def _superscripts(numbers: Iterable[int]) -> str:
    joined = ", ".join(map(str, numbers))
    return f" <sup>{joined}</sup>" if joined else ""


def terminal(table: Table, width: int) -> Group:
    """Render a suite's table, with footnotes, for a terminal of the given width.

    The best value is bold, the second-best underlined. If the table is too wide, it shows only the
    first metric, and breaks into several tables of as many pairs as fit.
    """
    heading = Text(table.title, style="bold")
    rows = table.shown
    pairs = table.scored_pairs
    metrics = len(table.metrics)
    columns = _columns(table, rows, pairs, metrics)
    if metrics > 1 and _width(columns) > width:
        metrics = 1
        columns = _columns(table, rows, pairs, metrics)
    shown = table.metrics[:metrics]
    labels = " / ".join(" ".join(filter(None, (metric.label, metric.unit))) for metric in shown)
    protocols = ", ".join(dict.fromkeys(table.pairs[index].protocol for index in pairs))
    heading.append(f" ({labels}; protocol {protocols})", style="not bold")
    footer = []
    for note in _footer(table, metrics):
        footer += [Text(line, style="dim") for line in textwrap.wrap(note, width)]
    return Group(heading, *_tables_that_fit(columns, width), *footer)


def _tables_that_fit(columns: Sequence[Column], width: int) -> list[RichTable]:
    """Spread the columns over tables of at most `width` characters, each with the first column."""
    names, *rest = columns
    parts = []
    while rest:
        count = len(rest)
        while count > 1 and _width([names, *rest[:count]]) > width:
            count -= 1
        parts.append(_rich_table([names, *rest[:count]]))
        rest = rest[count:]
    return parts


def _footer(table: Table, metrics: int) -> list[str]:
    """The paragraphs below a terminal table that shows the first `metrics` metrics.

    They give its footnotes, the methods' warnings, why values are missing, and the hidden metrics.
    """
    rows, pairs = table.shown, table.scored_pairs
    footer = [f"[{number}] {table.notes[number - 1]}" for number in _notes_of(rows, pairs, metrics)]
    if references := [row.key for row in rows if row.is_reference]:
        footer.append(f"{REFERENCES}: {', '.join(references)}")
    if table.legend:
        footer.append(table.legend)
    warnings = named((row.key, [row.tag, row.note]) for row in rows)
    if warnings:
        footer.append(warnings)
    reasons = []
    for row in rows:
        reasons.append((row.key, [row.places[index].missing for index in pairs]))
    missing = named(reasons)
    if missing:
        footer.append(f"– {missing}")
    hidden = [metric.label for metric in table.metrics[metrics:]]
    if hidden:
        footer.append(f"{', '.join(hidden)}: in a wider terminal, or in report.md.")
    if table.unscored:
        footer.append(table.unscored)
    return footer


Column = tuple[Text, list[Text]]
"""A heading and the cells below it."""

_LONGEST_NAME, _LONGEST_HEADING = 36, 16
"""The characters per line of a method and of a degradation in words."""


def _columns(table: Table, rows: Sequence[Row], pairs: Sequence[int], metrics: int) -> list[Column]:
    """Build a column of method names, then one per test pair with the first `metrics` metrics."""
    corpora = {table.pairs[index].corpus for index in pairs}
    names = []
    for row in rows:
        lines = [
            *textwrap.wrap(row.title, _LONGEST_NAME),
            f"  {row.key}" if row.title else row.key,
        ]
        names.append(Text("\n".join(lines) + _brackets(row.notes)))
    columns = [
        (Text("method" if len(corpora) > 1 else f"on {table.pairs[pairs[0]].corpus}"), names)
    ]
    for index in pairs:
        pair = table.pairs[index]
        lines = [*textwrap.wrap(table.words_for(pair), _LONGEST_HEADING), pair.degradation]
        label = Text("\n".join(lines if len(corpora) == 1 else [pair.corpus, *lines]))
        columns.append((label, [_place(row.places[index], metrics) for row in rows]))
    return columns


def _place(place: Place, metrics: int) -> Text:
    """A method's first `metrics` values on one pair, separated by slashes."""
    if not place.entries:
        return Text("–", style="dim")
    parts = [_entry(entry) for entry in place.entries[:metrics]]
    return Text(" / ").join(parts) + Text(_brackets(place.notes))


def _entry(entry: Entry) -> Text:
    text = Text(entry.text, {"best": "bold", "second": "underline", "": ""}[entry.mark])
    printed = entry.published
    beside = entry.spread + _brackets(entry.notes)
    if printed:
        beside += f" ({printed.sign} {printed.text}){_brackets(printed.notes)}"
    return text.append(beside, style="not bold not underline")


def _brackets(numbers: Iterable[int]) -> str:
    return "".join(f" [{number}]" for number in numbers)


def _width(columns: Sequence[Column]) -> int:
    """The width of a table of these columns, separated by two spaces."""
    total = 2 * (len(columns) - 1)
    for heading, cells in columns:
        lines = [line for text in (heading, *cells) for line in text.split("\n")]
        total += max(line.cell_len for line in lines)
    return total


def _rich_table(columns: Sequence[Column]) -> RichTable:
    table = terminal_table((head for head, _ in columns), figures=range(1, len(columns)))
    for cells in zip(*(cells for _, cells in columns), strict=True):
        table.add_row(*cells)
    return table


def _notes_of(rows: Sequence[Row], pairs: Sequence[int], metrics: int) -> list[int]:
    """The numbers of the footnotes on the displayed values."""
    numbers: set[int] = set()
    for row in rows:
        numbers.update(row.notes)
        for index in pairs:
            place = row.places[index]
            numbers.update(place.notes)
            for entry in place.entries[:metrics]:
                numbers.update(entry.notes)
                if entry.published:
                    numbers.update(entry.published.notes)
    return sorted(numbers)


def show_tables(params: Params, cells: Sequence[Cell], console: Console) -> None:
    """Print the tables of all suites with results, fitted to the width of the console."""
    for key in params.suites:
        table = suite(params, key, cells)
        if table.shown:
            console.print(terminal(table, console.width))
            console.print()


def show_verdicts(params: Params, cells: Sequence[Cell], console: Console) -> None:
    """Print how many published figures are reproduced, and the verdict on each, if any."""
    if judged := verdicts.of_results(params, cells):
        table = terminal_table([""] * 4, figures=())
        table.show_header = False
        for item in judged:
            method, pair, metric, measured, published, verdict, _ = item.cells()
            table.add_row(
                *map(Text, (method, pair, f"{metric} {measured}, published {published}", verdict))
            )
        console.print(Text(verdicts.count(judged), style="bold"), table, "")


def show_rankings(params: Params, cells: Sequence[Cell], console: Console) -> None:
    """Print the best methods of each test pair, with confidence intervals and costs."""
    for group in answer.by_metric(params, cells):
        console.print(rankings.terminal(group, console.width, params.recipes))
        console.print()


def show_answers(params: Params, cells: Sequence[Cell], console: Console) -> None:
    """Print the best methods for the user's footage, how each was trained, and the table of gains."""
    for_footage = footage_ranking.answers(params, cells)
    summaries = summary.summaries(params, cells)
    all_rankings = [item.found for item in for_footage]
    for table in summaries:
        all_rankings += [column.ranking for column in table.columns]
    caveat = answer.caveat(all_rankings)
    if caveat:
        console.print(Text(caveat, style="bold"))
        console.print()
    for item in for_footage:
        console.print(footage_ranking.terminal(item, console.width))
        console.print()
    if trained := summary.how_trained(params, cells, summaries):
        console.print(trainings.terminal(trained))
        console.print()
    for table in summaries:
        console.print(summary_table.terminal(table, console.width))
        console.print()
    unranked = answer.unranked(params, cells)
    if not summaries and not unranked:
        console.print("No test pair has results yet.")
    for line in [
        *unranked,
        *rankings.caveats(all_rankings),
        *answer.disagreements(params, cells)[:1],
        answer.missing(params, cells),
    ]:
        if line:
            console.print(Text(line))

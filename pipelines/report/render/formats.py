"""Suites as Markdown and terminal tables."""

from __future__ import annotations

import html
import re
import textwrap
from collections.abc import Iterable, Sequence

from rich.console import Console, Group
from rich.table import Table as RichTable
from rich.text import Text

from pipelines.params import Params
from pipelines.report.analysis import answer, footage
from pipelines.report.analysis.tables import Entry, Place, Row, Table, named, suite
from pipelines.report.analysis.terminal_table import terminal_table
from pipelines.report.papers import verdicts
from pipelines.report.render import rankings
from pipelines.results import Cell


def escape(text: str) -> str:
    """Escape text for Markdown and put it on one line.

    `_` inside a word is not escaped, since GitHub does not interpret it.
    """
    flat = html.escape(" ".join(text.split()), quote=False)
    return re.sub(r"([\\`*\[\]|~#$]|(?<![^\W_])_|_(?![^\W_]))", r"\\\1", flat)


def grid(header: Sequence[str], rows: Iterable[Sequence[str]], numbers: int = 0) -> str:
    """Join already escaped cells into a Markdown table; the last `numbers` columns align right."""
    ruler = ["---"] * (len(header) - numbers) + ["--:"] * numbers
    return "\n".join("| " + " | ".join(row) + " |" for row in [header, ruler, *rows]) + "\n"


def markdown(table: Table) -> str:
    """Render a suite as a Markdown table with footnotes.

    The best value is bold, the second-best underlined.
    """

    def notes(numbers: Iterable[int]) -> str:
        joined = ", ".join(map(str, numbers))
        return f" <sup>{joined}</sup>" if joined else ""

    def value(entry: Entry) -> str:
        text = {"best": f"**{entry.text}**", "second": f"<ins>{entry.text}</ins>", "": entry.text}[
            entry.mark
        ]
        if (printed := entry.published) is None:
            return text + notes(entry.notes)
        difference = (
            ""
            if printed.difference is None
            else entry.metric.write_difference(printed.difference) + " "
        )
        return f"{text}<br>{printed.text} {difference}{printed.sign}{notes(printed.notes)}"

    header = ["method"] + [
        f"{escape(pair.label)}<br>{escape(metric.label)} "
        f"({escape(pair.protocol)}){', ' + escape(metric.unit) if metric.unit else ''}"
        for pair in table.pairs
        for metric in table.metrics
    ]
    rows = []
    for row in table.shown:
        cells = [
            escape(row.name)
            + notes(row.notes)
            + "".join(f"<br>{escape(line)}" for line in (row.detail, row.tag) if line)
        ]
        for place in row.places:
            if place.missing:
                cells += [f"*{escape(place.missing)}*"] + ["–"] * (len(table.metrics) - 1)
            else:
                texts = [value(entry) for entry in place.entries]
                cells += [*texts[:-1], texts[-1] + notes(place.notes)]
        rows.append(cells)
    listed = [
        f"<sup>{number}</sup> {escape(note)}<br>" for number, note in enumerate(table.notes, 1)
    ]
    listed += [f"Without results: {escape(table.absent)}<br>"] if table.absent else []
    return "\n".join(
        [grid(header, rows, len(header) - 1), *listed, ""]
        if listed
        else [grid(header, rows, len(header) - 1)]
    )


def terminal(table: Table, width: int) -> Group:
    """Render a suite's table, with footnotes, for a terminal of the given width.

    The best value is bold, the second-best underlined. If the table is too wide, it shows only the
    first metric, and breaks into several tables of as many pairs as fit.
    """
    heading = Text(table.title, style="bold")
    rows = table.shown
    pairs = [
        index for index in range(len(table.pairs)) if any(row.places[index].entries for row in rows)
    ]
    metrics = len(table.metrics)
    columns = _columns(table, rows, pairs, metrics)
    if metrics > 1 and _width(columns) > width:
        metrics = 1
        columns = _columns(table, rows, pairs, metrics)
    shown = table.metrics[:metrics]
    labels = " / ".join(" ".join(filter(None, (metric.label, metric.unit))) for metric in shown)
    protocols = ", ".join(dict.fromkeys(table.pairs[index].protocol for index in pairs))
    heading.append(f" ({labels}; protocol {protocols})", style="not bold")
    parts = []
    rest = columns[1:]
    while rest:
        count = max(
            [n for n in range(1, len(rest) + 1) if _width([columns[0], *rest[:n]]) <= width],
            default=1,
        )
        parts.append(_rich_table([columns[0], *rest[:count]]))
        rest = rest[count:]
    footer = [f"[{number}] {table.notes[number - 1]}" for number in _notes_of(rows, pairs, metrics)]
    footer += filter(None, [named((row.name, [row.tag]) for row in rows)])
    footer += [
        f"– {line}"
        for line in filter(
            None,
            [named((row.name, [row.places[index].missing for index in pairs]) for row in rows)],
        )
    ]
    if hidden := table.metrics[metrics:]:
        footer.append(
            f"{', '.join(metric.label for metric in hidden)}: in a wider terminal, or in report.md."
        )
    return Group(
        heading,
        *parts,
        *(Text(line, style="dim") for note in footer for line in textwrap.wrap(note, width)),
    )


Column = tuple[Text, list[Text]]
"""A heading and the cells below it."""


def _columns(table: Table, rows: Sequence[Row], pairs: Sequence[int], metrics: int) -> list[Column]:
    """Build a column of method names, then one per test pair with the first `metrics` metrics."""
    corpora = {table.pairs[index].corpus for index in pairs}
    names = [Text(row.name + _brackets(row.notes)) for row in rows]
    columns = [
        (Text("method" if len(corpora) > 1 else f"on {table.pairs[pairs[0]].corpus}"), names)
    ]
    for index in pairs:
        pair = table.pairs[index]
        label = Text(
            pair.degradation if len(corpora) == 1 else f"{pair.corpus}\n{pair.degradation}"
        )
        columns.append((label, [_place(row.places[index], metrics) for row in rows]))
    return columns


def _place(place: Place, metrics: int) -> Text:
    if not place.entries:
        return Text("–", style="dim")
    parts = [_entry(entry) for entry in place.entries[:metrics]]
    return Text(" / ").join(parts) + Text(_brackets(place.notes))


def _entry(entry: Entry) -> Text:
    text = Text(entry.text, {"best": "bold", "second": "underline", "": ""}[entry.mark])
    printed = entry.published
    beside = (
        f" ({printed.sign} {printed.text}){_brackets(printed.notes)}"
        if printed
        else _brackets(entry.notes)
    )
    return text.append(beside, style="not bold not underline")


def _brackets(numbers: Iterable[int]) -> str:
    return "".join(f" [{number}]" for number in numbers)


def _width(columns: Sequence[Column]) -> int:
    """The width of a table of these columns, separated by two spaces."""
    longest = [
        max(line.cell_len for text in (head, *cells) for line in text.split("\n"))
        for head, cells in columns
    ]
    return sum(longest) + 2 * (len(columns) - 1)


def _rich_table(columns: Sequence[Column]) -> RichTable:
    table = terminal_table((head for head, _ in columns), figures=range(1, len(columns)))
    for cells in zip(*(cells for _, cells in columns), strict=True):
        table.add_row(*cells)
    return table


def _notes_of(rows: Sequence[Row], pairs: Sequence[int], metrics: int) -> list[int]:
    """The numbers of the footnotes on the displayed values."""
    numbers: set[int] = set()
    for row in rows:
        places = [row.places[index] for index in pairs]
        entries = [entry for place in places for entry in place.entries[:metrics]]
        numbers.update(
            row.notes, *(place.notes for place in places), *(entry.notes for entry in entries)
        )
        numbers.update(*(entry.published.notes for entry in entries if entry.published))
    return sorted(numbers)


def show_tables(params: Params, cells: Sequence[Cell], console: Console) -> None:
    """Print the tables of all suites with results, fitted to the width of the console."""
    for key in params.suites:
        table = suite(params, key, cells)
        if any(place.entries for row in table.rows for place in row.places):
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


def show_answers(params: Params, cells: Sequence[Cell], console: Console) -> None:
    """Print the best methods for the user's footage and for each test pair."""
    for_footage = footage.answers(params, cells)
    groups = answer.by_metric(params, cells)
    all_rankings = [item.found for item in for_footage]
    for group in groups:
        all_rankings += group
    caveat = answer.caveat(all_rankings)
    if caveat:
        console.print(Text(caveat, style="bold"))
        console.print()
    for item in for_footage:
        console.print(footage.terminal(item, console.width))
        console.print()
    unranked = answer.unranked(params, cells)
    if not groups and not unranked:
        groups = [[]]  # an empty group prints that there is nothing to rank
    for group in groups:
        console.print(rankings.terminal(group, console.width, params.recipes))
        console.print()
    for line in [
        *unranked,
        *answer.disagreements(params, cells)[:1],
        answer.missing(params, cells),
    ]:
        if line:
            console.print(Text(line))

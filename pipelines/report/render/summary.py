"""The table of gains for a terminal, where it is the last screen of a run, and for Markdown."""

from __future__ import annotations

import textwrap
from collections.abc import Sequence

from rich.cells import cell_len
from rich.console import Group, RenderableType
from rich.text import Text

from pipelines.report.analysis import lineup, titles
from pipelines.report.analysis.summary import BEST, Entry, Row, Summary
from pipelines.report.analysis.tables import REFERENCES
from pipelines.report.analysis.terminal_table import glossary
from pipelines.report.render.markdown_text import escape, grid

_UNTESTED = "·"
_NARROWEST_NAMES = 30
"""The fewest characters that the column of names gets before a table is split."""


def markdown(table: Summary, is_alternative: bool = False) -> list[str]:
    """Return the paragraphs of a table: heading, figures, legend, and advice for each column.

    The heading of one of the `summary.alternatives` names its metric.
    """
    title = _title(table) + (f", by {table.metric.label}" if is_alternative else "")
    header = ["method"]
    for column in table.columns:
        key = column.ranking.pair.degradation
        header.append(f"{escape(table.heading(column))}{column.mark}<br>{escape(key)}")
    rows = []
    for heading, group in table.groups:
        if heading:
            rows.append([f"*{heading}*", *[""] * len(table.columns)])
        for row in group:
            lines = str(row.words), row.key, row.note, lineup.mark(row.other_budget), *row.marks
            name = "<br>".join(escape(line) for line in lines if line)
            rows.append([name, *(_markdown_entry(table, entry) for entry in row.entries)])
    legend = [f"{word}: {escape(meaning)}.<br>\n" for word, meaning in table.legend().items()]
    advice = [
        f"- **{escape(table.heading(column))}.** {escape(column.advice())}\n"
        for column in table.columns
    ]
    return [
        f"## {escape(title)}\n",
        f"{escape(table.caption)}.\n",
        grid(header, rows, len(table.columns)),
        "".join(legend),
        "".join(advice),
    ]


def _markdown_entry(table: Summary, entry: Entry | None) -> str:
    if entry is None:
        return ""
    return (f"{BEST} **{entry.text}**" if entry.is_best else entry.text) + table.spread(entry)


def terminal(table: Summary, width: int) -> Group:
    """Render a table for a terminal of `width` characters, with the advice for its first column.

    Headings in words are wider than figures, so each has a line of its own that points to its
    column. If the columns do not fit, they are spread over several tables.
    """
    longest = 0
    for row in table.rows:
        lengths = [len(entry.text + table.spread(entry)) for entry in row.entries if entry]
        longest = max(longest, *lengths)
    column_width = longest + len(BEST) + 1
    most = max(1, (width - _NARROWEST_NAMES) // column_width)
    parts: list[RenderableType] = [Text(_title(table), style="bold"), Text(table.caption)]
    for start in range(0, len(table.columns), most):
        indices = range(len(table.columns))[start : start + most]
        parts += [Text(), *_lines(table, indices, width, column_width)]
    first = table.columns[0]
    advice = f"{table.heading(first)}: {first.advice()}"
    notes = {row.words.name or row.key: row.note for row in table.rows if row.note}
    if legend := table.legend(_UNTESTED) | notes:
        parts += [Text(), glossary(legend)]
    return Group(*parts, Text(), Text(advice, style="bold"))


def _title(table: Summary) -> str:
    return f"Which method is best on {', '.join(table.corpora)}"


def _lines(table: Summary, indices: range, width: int, column_width: int) -> list[Text]:
    """The headings and rows of the columns at `indices`, without the rows that are empty there."""
    rows = [row for row in table.rows if any(row.entries[index] for index in indices)]
    headings = []
    for index in indices:
        column = table.columns[index]
        words = table.heading(column) + column.mark
        headings.append(titles.with_key(words, column.ranking.pair.degradation))
    names = [" ".join(_name_parts(row)) for row in rows]
    names_width = min(
        max(map(cell_len, [*names, headings[0]])), width - column_width * len(indices)
    )
    names_width = max(names_width, 1)
    lines = _heading_lines(headings, names_width, column_width)
    first_reference = next((row for row in rows if row.is_apart), None)
    for row in rows:
        if row is first_reference:
            lines.append(Text(REFERENCES, style="dim italic"))
        first, *others = _name_lines(row, names_width)
        line = Text(first + " " * (names_width - cell_len(first)))
        for index in indices:
            line += _figure(table, row.entries[index], column_width)
        line.rstrip()
        lines += [line, *map(Text, others)]
    return lines


def _heading_lines(headings: Sequence[str], names_width: int, column_width: int) -> list[Text]:
    """Write each heading with a line that leads to its column, the last column's on top."""
    lines = []
    for place, heading in reversed(list(enumerate(headings))):
        corner = names_width + column_width * (place + 1) - 2  # above the figure's last digits
        later_columns = "│".rjust(column_width) * (len(headings) - 1 - place)
        *upper, last = textwrap.wrap(heading, max(1, corner - 2))
        for text in upper:
            padding = " " * (corner + 1 - cell_len(text))
            lines.append(Text.assemble(text, (padding + later_columns, "dim")))
        leader = " " + "─" * (corner - 1 - cell_len(last)) + "┐"
        lines.append(Text.assemble(last, (leader + later_columns, "dim")))
    return lines


def _name_parts(row: Row) -> list[str]:
    """A method's name in words, its tags, its key, and the mark of another budget."""
    parts = [row.words.name, f"({', '.join(row.words.tags)})" if row.words.tags else ""]
    parts.append(f"· {row.key}" if row.words.name else row.key)
    parts.append(f"[{lineup.mark(row.other_budget)}]" if row.other_budget else "")
    return [part for part in parts if part]


def _name_lines(row: Row, width: int) -> list[str]:
    """A method's words and key in lines of at most `width` characters; later ones are indented."""
    # Placeholders keep the parts whole that fit a line, such as "(built on Lite)".
    parts = _name_parts(row)
    glued = [part.replace(" ", "\0") if len(part) <= width - 2 else part for part in parts]
    lines = textwrap.wrap(" ".join(glued), max(3, width), subsequent_indent="  ")
    return [line.replace("\0", " ").replace("  · ", "  ") for line in lines]


def _figure(table: Summary, entry: Entry | None, width: int) -> Text:
    if entry is None:
        return Text.assemble((f"{_UNTESTED} ".rjust(width), "dim"))
    text = (BEST if entry.is_best else "") + entry.text + table.spread(entry)
    colour = "green" if entry.shade > 0 else "red" if entry.shade < 0 else "none"
    return Text.assemble((text.rjust(width), f"bold {colour}" if entry.is_best else colour))

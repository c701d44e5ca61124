"""The tables of how each method was trained and tuned, for a terminal."""

from __future__ import annotations

from collections.abc import Sequence

from rich.console import Group, RenderableType
from rich.text import Text

from pipelines.report.analysis import trainings
from pipelines.report.analysis.terminal_table import glossary, terminal_table


def terminal(rows: Sequence[trainings.Row]) -> Group:
    """Render both tables of trainings under one title.

    A column in which all rows agree is given once above the tables, which leaves room for the rest.
    """
    title = "How each method was trained" if len(rows) > 1 else f"How {rows[0].key} was trained"
    shared = {}
    tables: list[RenderableType] = []
    for headings, cells in (
        (trainings.COLUMNS, [row.cells() for row in rows]),
        (trainings.TUNING_COLUMNS, [row.tuning_cells() for row in rows]),
    ):
        varying = {}
        for heading, texts in zip(headings, zip(*cells, strict=True), strict=True):
            if len(set(texts)) == 1:
                shared[heading] = texts[0]
            else:
                varying[heading] = texts
        if varying:
            tables.append(_table(rows, varying))
    return Group(Text(title, style="bold"), glossary(shared), *tables)


def _table(rows: Sequence[trainings.Row], columns: dict[str, tuple[str, ...]]) -> RenderableType:
    figures = [place for place, name in enumerate(columns, 1) if name in trainings.FIGURES]
    table = terminal_table(["", *columns], figures)
    names = [row.words.name for row in rows]
    for row, *texts in zip(rows, *columns.values(), strict=True):
        is_clear = row.entrant.comparison and names.count(row.words.name) == 1
        name = row.words.name if is_clear and row.words.name else row.key
        table.add_row(*map(Text, [name, *texts]))
    return table

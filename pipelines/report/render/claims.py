"""The verdicts on claims as a table for the terminal, Markdown, LaTeX and CSV."""

from __future__ import annotations

from collections.abc import Sequence

from rich.console import Group
from rich.text import Text

from pipelines.report.analysis import claims
from pipelines.report.analysis.claims import Finding
from pipelines.report.analysis.terminal_table import terminal_table
from pipelines.report.render import latex_layout, latex_text, markdown_text
from pipelines.report.render.markdown_text import escape
from pipelines.support.spreadsheets import to_csv

_STYLES = {claims.CONFIRMED: "green", claims.CONTRADICTED: "red"}
_DAGGER = r"\dag{}"
_LONGEST_TITLE = 20  # characters per line in LaTeX


def footnotes(found: Sequence[Finding]) -> dict[str, int]:
    """Map the text of each footnote to its number, from 1.

    The texts are the findings' `conditions`. Findings with the same conditions share a footnote.
    """
    distinct = dict.fromkeys(finding.conditions for finding in found)
    return {text: number for number, text in enumerate(distinct, 1)}


def legend(found: Sequence[Finding]) -> list[str]:
    """A list with the line that explains the dagger of `Finding.mark`; empty if none has it."""
    for finding in found:
        if finding.survives:
            return [f"{finding.mark} {claims.HOLM}"]
    return []


def terminal(found: Sequence[Finding]) -> Group:
    """Render the findings for a terminal, with their conditions as footnotes."""
    notes = footnotes(found)
    table = terminal_table(claims.COLUMNS, figures=range(2, 5))
    for finding in found:
        title, *values, verdict = finding.cells()
        table.add_row(
            Text(f"{title} [{notes[finding.conditions]}]"),
            *map(Text, values),
            Text(verdict + finding.mark, _STYLES.get(verdict, "dim")),
        )
    footer = legend(found) + [f"[{number}] {text}" for text, number in notes.items()]
    return Group(Text(claims.count(found), "bold"), table, *(Text(line, "dim") for line in footer))


def markdown(found: Sequence[Finding]) -> str:
    """Render the findings as a Markdown table, with their conditions as footnotes."""
    notes = footnotes(found)
    rows = []
    for finding in found:
        *cells, verdict = map(escape, finding.cells())
        rows.append([*cells, f"{verdict}{finding.mark} <sup>{notes[finding.conditions]}</sup>"])
    footer = legend(found)
    footer += [f"<sup>{number}</sup> {escape(text)}" for text, number in notes.items()]
    table = markdown_text.grid(claims.COLUMNS, rows)
    return "\n".join([table, *(f"{line}<br>" for line in footer), ""])


def as_latex(found: Sequence[Finding]) -> str:
    """Render the findings as a LaTeX `table`, with their conditions in the caption.

    The column of published effects is left out if no claim has one.
    """
    notes = footnotes(found)
    grid = [[latex_text.escape(column.capitalize()) for column in claims.COLUMNS]]
    for finding in found:
        verdict = f"{finding.verdict}{_DAGGER * finding.survives}$^{{{notes[finding.conditions]}}}$"
        title, *values, _ = finding.cells()
        title = latex_layout.cell(latex_layout.wrapped(title, _LONGEST_TITLE))
        grid.append([title, *map(latex_text.escape, values), verdict])
    alignment = list("llrrrl")
    if all(finding.published is None for finding in found):
        for cells in alignment, *grid:
            del cells[claims.COLUMNS.index("published")]
    header, *rows = (latex_layout.row(*cells) for cells in grid)
    footer = "".join(
        f" $^{{{number}}}$~{latex_text.escape(text)}" for text, number in notes.items()
    )
    holm = f" {_DAGGER}~{latex_text.escape(claims.HOLM)}" if legend(found) else ""
    caption = latex_text.escape(claims.METHOD) + holm + footer
    lines = [header, r"\midrule", *rows]
    return latex_layout.floating(
        "claims", caption, [latex_layout.tabular("".join(alignment), lines)]
    )


def as_csv(found: Sequence[Finding]) -> str:
    """Return one or more findings as CSV text with a header, at full precision."""
    records = [claims.record(finding) for finding in found]
    return to_csv([records[0].keys(), *(record.values() for record in records)])

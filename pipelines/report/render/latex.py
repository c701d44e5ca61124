"""Suites as LaTeX tables, for the package booktabs."""

from __future__ import annotations

from pipelines.report.analysis.tables import PARTIAL, Entry, Heading, Row, Table
from pipelines.results import LOSSY, MISALIGNED

_SPECIAL = str.maketrans(
    {character: f"\\{character}" for character in "&%$#_{}"}
    | {
        "\\": r"\textbackslash{}",
        "~": r"\textasciitilde{}",
        "^": r"\textasciicircum{}",
        "`": r"\textasciigrave{}",
    }
    | {
        "<": r"\textless{}",
        ">": r"\textgreater{}",
        "|": r"\textbar{}",
        "[": "{[}",
        "]": "{]}",
        "*": "{*}",
    }
    | {
        "×": r"$\times$",
        "·": r"$\cdot$",
        "σ": r"$\sigma$",
        "−": "$-$",
        "–": "--",
        "⁻": "$^-$",
        "³": "$^3$",
        "↑": r"$\uparrow$",
        "↓": r"$\downarrow$",
    }
)
_MARKS = {PARTIAL: r"$^\dagger$", LOSSY: r"$^\ddagger$", MISALIGNED: r"$^\ast$"}


def escape(text: str) -> str:
    """Escape text for LaTeX, on one line."""
    return " ".join(text.split()).translate(_SPECIAL)


def latex(table: Table) -> str:
    """Render a suite as a LaTeX `table`, without the methods and pairs that have no values.

    The best value is bold, the second-best underlined. A method's name carries a symbol from
    `_MARKS` for each of its caveats.
    """
    pairs = [
        index
        for index in range(len(table.pairs))
        if any(row.places[index].entries for row in table.shown)
    ]
    span = len(table.metrics)
    titles = [f"{table.pairs[index].label} ({table.pairs[index].protocol})" for index in pairs]
    lines = [
        row("", *(rf"\multicolumn{{{span}}}{{c}}{{{escape(title)}}}" for title in titles)),
        " ".join(
            rf"\cmidrule(lr){{{2 + span * place}-{1 + span * (place + 1)}}}"
            for place in range(len(pairs))
        ),
        row("Method", *[_heading(metric) for metric in table.metrics] * len(pairs)),
        r"\midrule",
    ]
    for shown in table.shown:
        values = [
            [_value(entry) for entry in shown.places[index].entries] or ["--"] * span
            for index in pairs
        ]
        lines.append(
            row(
                escape(shown.name) + "".join(map(_MARKS.__getitem__, _caveats(shown))),
                *(text for texts in values for text in texts),
            )
        )
    used = {caveat for shown in table.shown for caveat in _caveats(shown)}
    legend = "".join(f" {mark}: {caveat}." for caveat, mark in _MARKS.items() if caveat in used)
    caption = f"{escape(table.title.rstrip('.'))}.{legend}"
    return floating(table.key, caption, "l" + "c" * span * len(pairs), lines)


def floating(label: str, caption: str, alignment: str, lines: list[str]) -> str:
    """Wrap the lines of a `tabular` in a `table` with the label `tab:<label>`. Nothing is escaped."""
    return "\n".join(
        [
            r"% needs \usepackage{booktabs}",
            r"\begin{table}",
            r"  \centering",
            rf"  \caption{{{caption}}}",
            rf"  \label{{tab:{label}}}",
            rf"  \begin{{tabular}}{{{alignment}}}",
            *(f"    {line}" for line in (r"\toprule", *lines, r"\bottomrule")),
            r"  \end{tabular}",
            r"\end{table}",
            "",
        ]
    )


def _caveats(row: Row) -> list[str]:
    return [
        caveat for caveat in _MARKS if caveat in row.caveats or (caveat == PARTIAL and row.partial)
    ]


def row(*cells: str) -> str:
    """Join already escaped cells into a row of a `tabular`."""
    return " & ".join(cells) + r" \\"


def _heading(metric: Heading) -> str:
    return escape(f"{metric.title} {metric.arrow}")


def _value(entry: Entry) -> str:
    text = escape(entry.text)
    return {"best": rf"\textbf{{{text}}}", "second": rf"\underline{{{text}}}", "": text}[entry.mark]

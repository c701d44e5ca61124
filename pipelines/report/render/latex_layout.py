"""Lays out a LaTeX `table`: its rows, its cells of several lines, and whether it fits the page."""

from __future__ import annotations

import re
import textwrap
from collections.abc import Iterable, Sequence

from pipelines.report.render.latex_text import escape, unknown_to_pdflatex

# All in points, for Computer Modern at \footnotesize.
_TEXT_WIDTH, _COLUMN_WIDTH = 469, 229  # of `article` with two columns; CVPR and IEEE have more
_CHARACTER = 4.4
_MORE_FOR_A_CAPITAL = 1.8
_PADDING = 4  # on each side of a column


def row(*cells: str) -> str:
    """Join already escaped cells into a row of a `tabular`."""
    return " & ".join(cells) + r" \\"


def wrapped(text: str, characters: int) -> list[str]:
    """Break a text into lines of about that many characters, never inside a word or in `CRF 25`."""
    joined = re.sub(r"(?<=\w) (?=\d)", "\N{NO-BREAK SPACE}", text)
    return textwrap.wrap(joined, characters, break_long_words=False, break_on_hyphens=False)


def cell(lines: Iterable[str]) -> str:
    """Escape lines of text, and put them into one cell, with the first level with the row."""
    return _stacked(lines, "l", "t")


def heading(lines: Iterable[str], alignment: str = "c") -> str:
    """Escape a heading's lines, and put them into one cell, with the last level with the row."""
    return _stacked(lines, alignment, "b")


def _stacked(lines: Iterable[str], alignment: str, level: str) -> str:
    escaped = [escape(line) for line in lines]
    if len(escaped) <= 1:
        return "".join(escaped)
    body = r" \\ ".join(escaped)
    return rf"\begin{{tabular}}[{level}]{{@{{}}{alignment}@{{}}}}{body}\end{{tabular}}"


def width(texts: Iterable[str]) -> float:
    """Estimate the width in points of a column with these lines of text, which are not escaped."""
    widths = [
        _CHARACTER * len(text) + _MORE_FOR_A_CAPITAL * sum(map(str.isupper, text)) for text in texts
    ]
    return max(widths, default=0) + 2 * _PADDING


def fits(points: float) -> bool:
    """Whether a table of this width fits across a page of two columns."""
    return points <= _TEXT_WIDTH


def label(key: str, number: int) -> str:
    """The label of the table with this number, from 1, among those that share a key."""
    return key if number == 1 else f"{key}-{number}"


def tabular(alignment: str, lines: Iterable[str]) -> list[str]:
    """Wrap rows and rules in a `tabular`, which shrinks if it is too wide. Nothing is escaped."""
    return [
        r"  \resizebox{\ifdim\width>\linewidth\linewidth\else\width\fi}{!}{%",
        rf"  \begin{{tabular}}{{{alignment}}}",
        *(f"    {line}" for line in (r"\toprule", *lines, r"\bottomrule")),
        r"  \end{tabular}}",
    ]


def floating(
    key: str, caption: str, tabulars: Sequence[list[str]], points: float = _TEXT_WIDTH
) -> str:
    """Put results of `tabular` below each other, in a float with the label `tab:<key>`.

    It spans both columns of a page, unless its width in `points` fits one. Comments above it say
    which package it needs, and which compiler if pdflatex will not do. Nothing is escaped.
    """
    body = list(tabulars[0])
    for lines in tabulars[1:]:
        body += [r"  \par\medskip", *lines]
    needs = [r"% needs \usepackage{booktabs}"]
    unknown = unknown_to_pdflatex("".join([caption, *body]))
    if unknown:
        needs.append(
            f"% needs xelatex or lualatex, and a font that has these characters: {unknown}"
        )
    environment = "table" if points <= _COLUMN_WIDTH else "table*"
    return "\n".join(
        [
            *needs,
            rf"\begin{{{environment}}}",
            r"  \centering",
            rf"  \caption{{{caption}}}",
            rf"  \label{{tab:{key}}}",
            rf"  \smallskip\footnotesize\setlength{{\tabcolsep}}{{{_PADDING}pt}}",
            r"  \providecommand{\resizebox}[3]{#3}% with graphicx, a wide table shrinks to fit",
            *body,
            rf"\end{{{environment}}}",
            "",
        ]
    )

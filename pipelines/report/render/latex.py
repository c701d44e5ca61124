"""Suites as LaTeX tables, for the package booktabs."""

from __future__ import annotations

from collections.abc import Sequence

from pipelines.evaluation.results import FAILED_TRAINING, LEAKED, LOSSY, MISALIGNED
from pipelines.report.analysis import trainings
from pipelines.report.analysis.tables import PARTIAL, Entry, Heading, Row, Table
from pipelines.report.analysis.titles import with_key
from pipelines.report.render import latex_text
from pipelines.report.render.latex_text import escape
from pipelines.restoring.any_rate import INTERPOLATED

_OTHER_BUDGET = "not trained like the other methods"

_MARKS = {
    PARTIAL: r"$^\dagger$",
    LOSSY: r"$^\ddagger$",
    MISALIGNED: r"$^\ast$",
    FAILED_TRAINING: r"$^\S$",
    LEAKED: r"$^\P$",
    _OTHER_BUDGET: r"$^\diamond$",
}


def latex(table: Table) -> str:
    """Render a suite as a LaTeX `table`, without the methods and pairs that have no values.

    The best value is bold, the second-best underlined. A method's name carries a symbol from
    `_MARKS` for each of its caveats.
    """
    pairs = table.scored_pairs
    span = len(table.metrics)
    in_words = [""]
    titles = [""]
    rules = []
    for place, index in enumerate(pairs):
        pair = table.pairs[index]
        title = escape(f"{pair.label} ({pair.protocol})")
        words = escape(table.words_for(pair))
        in_words.append(rf"\multicolumn{{{span}}}{{c}}{{{words}}}")
        titles.append(rf"\multicolumn{{{span}}}{{c}}{{{title}}}")
        first_column = 2 + span * place  # counted from 1, after the column of the methods
        rules.append(rf"\cmidrule(lr){{{first_column}-{first_column + span - 1}}}")
    headings = [_heading(metric) for metric in table.metrics]
    lines = [
        row(*in_words),
        row(*titles),
        " ".join(rules),
        row("Method", *headings * len(pairs)),
    ]
    used_caveats = set()
    for heading, section in table.sections:
        lines.append(r"\midrule")
        if heading:
            lines.append(row(rf"\emph{{{heading}}}", *[""] * span * len(pairs)))
        for shown in section:
            caveats = _caveats(shown)
            used_caveats.update(caveats)
            marks = "".join(_MARKS[caveat] for caveat in caveats)
            cells = [escape(with_key(shown.title, shown.key)) + marks]
            for index in pairs:
                cells += [_value(entry) for entry in shown.places[index].entries] or ["--"] * span
            lines.append(row(*cells))
    caption = f"{escape(table.title.rstrip('.'))}."
    if any(entry.mark == "best" for shown in table.shown for entry in shown.entries):
        caption += " The best value is bold, and the second-best underlined."
    for caveat, mark in _MARKS.items():
        if caveat in used_caveats:
            caption += f" {mark}: {caveat}."
    caption += "".join(f" {escape(reason)}." for reason in _notes_on_values(table))
    remarks = [f"{each.title or each.key}: {each.note}." for each in table.shown if each.note]
    for remark in filter(None, [*remarks, *_interpolation(table), table.legend]):
        caption += f" {escape(remark)}"
    return floating(table.key, caption, "l" + "c" * span * len(pairs), lines)


def how_trained(table: Table, trained: Sequence[trainings.Row]) -> str:
    """Render how the rows of a suite were trained as a LaTeX `table`; empty if none was."""
    by_name = {each.entrant.name: each for each in trained}
    lines = []
    for shown in table.shown:
        if shown.name in by_name:
            name = with_key(shown.title, shown.key)
            texts = (name, *by_name[shown.name].cells(), ", ".join(shown.other_budget) or "–")
            lines.append(row(*map(escape, texts)))
    if not lines:
        return ""
    header = [row("Method", *trainings.COLUMNS, "Other budget in"), r"\midrule"]
    caption = escape(f"How each method was trained. {trainings.LEGEND}")
    return floating(f"{table.key}-training", caption, "llrrlrrl", header + lines)


def floating(label: str, caption: str, alignment: str, lines: list[str]) -> str:
    """Wrap the lines of a `tabular` in a `table` with the label `tab:<label>`. Nothing is escaped.

    Comments above it say which package it needs, and which compiler if pdflatex will not do.
    """
    needs = [r"% needs \usepackage{booktabs}"]
    unknown = latex_text.unknown_to_pdflatex("".join([caption, *lines]))
    if unknown:
        needs.append(
            f"% needs xelatex or lualatex, and a font that has these characters: {unknown}"
        )
    return "\n".join(
        [
            *needs,
            r"\begin{table}",
            r"  \centering",
            rf"  \caption{{{caption}}}",
            rf"  \label{{tab:{label}}}",
            r"  \providecommand{\resizebox}[3]{#3}% with graphicx, a wide table shrinks to fit",
            r"  \resizebox{\ifdim\width>\linewidth\linewidth\else\width\fi}{!}{%",
            rf"  \begin{{tabular}}{{{alignment}}}",
            *(f"    {line}" for line in (r"\toprule", *lines, r"\bottomrule")),
            r"  \end{tabular}}",
            r"\end{table}",
            "",
        ]
    )


def _notes_on_values(table: Table) -> list[str]:
    """The footnotes of a table's single values, such as why one is missing, each once."""
    numbers: set[int] = set()
    for shown in table.shown:
        for entry in shown.entries:
            numbers.update(entry.notes)
    return [table.notes[number - 1].rstrip(".") for number in sorted(numbers)]


def _interpolation(table: Table) -> list[str]:
    """A sentence for each test pair on which methods follow the shared interpolator."""
    numbers = {n for n, note in enumerate(table.notes, 1) if note.startswith(INTERPOLATED)}
    sentences = []
    for index, pair in enumerate(table.pairs):
        scored = [each for each in table.shown if each.places[index].entries]
        own = [each for each in scored if numbers.isdisjoint(each.notes + each.places[index].notes)]
        if len(own) < len(scored):
            but = f" but {', '.join(each.title or each.key for each in own)}" if own else ""
            sentences.append(f"On {pair.label}, all methods{but} follow one shared interpolator.")
    return sentences


def _caveats(row: Row) -> list[str]:
    """The keys of `_MARKS` that apply to a row."""
    applies = {PARTIAL: row.partial, _OTHER_BUDGET: bool(row.other_budget)}
    return [caveat for caveat in _MARKS if caveat in row.caveats or applies.get(caveat)]


def row(*cells: str) -> str:
    """Join already escaped cells into a row of a `tabular`."""
    return " & ".join(cells) + r" \\"


def _heading(metric: Heading) -> str:
    return escape(f"{metric.title} {metric.arrow}")


def _value(entry: Entry) -> str:
    text = escape(entry.text)
    marked = {"best": rf"\textbf{{{text}}}", "second": rf"\underline{{{text}}}", "": text}
    return " ".join(filter(None, (marked[entry.mark], escape(entry.spread))))

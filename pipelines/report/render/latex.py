"""Suites as LaTeX tables, for the package booktabs."""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace

from pipelines.evaluation.results import (
    DIVERGED,
    FAILED_TRAINING,
    LEAKED,
    LOSSY,
    MISALIGNED,
    SEED_DIVERGED,
    SEED_MISSING,
)
from pipelines.report.analysis import lineup, progress, titles, trainings
from pipelines.report.analysis.statistics import FEWEST, LEVEL, Difference
from pipelines.report.analysis.tables import PARTIAL, Entry, Row, Table
from pipelines.report.render import latex_layout as layout
from pipelines.report.render.latex_layout import row
from pipelines.report.render.latex_text import escape
from pipelines.restoring.any_rate import INTERPOLATED

_OTHER_BUDGET = "not trained like the other methods"

_MARKS = {
    titles.MINIATURE: r"$^\mathrm{m}$",
    titles.RECONSTRUCTION: r"$^\mathrm{r}$",
    titles.ON_LITE: r"$^\mathrm{l}$",
    titles.PRETRAINED: r"$^\mathrm{p}$",
    PARTIAL: r"$^\dagger$",
    LOSSY: r"$^\ddagger$",
    MISALIGNED: r"$^\ast$",
    FAILED_TRAINING: r"$^\S$",
    LEAKED: r"$^\P$",
    SEED_DIVERGED: r"$^\times$",
    SEED_MISSING: r"$^\circ$",
    _OTHER_BUDGET: r"$^\diamond$",
    progress.NOT_BEGUN: r"$^\mathrm{b}$",
    progress.IMPROVING: r"$^\mathrm{i}$",
    progress.IGNORES_NEIGHBOURS: r"$^\mathrm{n}$",
    progress.AT_EDGE: r"$^\mathrm{e}$",
}

_TIE = r"$^\approx$"

_CHANNELS = {"y": "Y channel", "rgb": "RGB"}
"""The protocols that only choose the channel of PSNR and SSIM, as papers call them."""

_LONGEST_NAME, _LONGEST_HEADING, _LONGEST_TEXT = 26, 11, 26
"""The characters per line of a method, of the heading of one column, and of a cell of text."""

_LONGEST_SETTING = 17
"""The characters per line of a cell in the table of the tuning, which has six columns of text."""


def latex(table: Table) -> str:
    """Render a suite as LaTeX, without the methods and pairs that have no values.

    A suite that is too wide for a page of two columns gets a table for each metric. The best value
    is bold, the second-best underlined, and the caption says which leads are significant. A
    method's name carries a symbol from `_MARKS` for each of its caveats.
    """
    whole = _Part(table, tuple(table.scored_pairs), tuple(range(len(table.metrics))))
    return "\n".join(
        _render(part, layout.label(table.key, number))
        for number, part in enumerate(_divide(whole), 1)
    )


@dataclass(frozen=True)
class _Part:
    """Some columns of a suite's table: the indices of their test pairs and of their metrics."""

    table: Table
    pairs: tuple[int, ...]
    metrics: tuple[int, ...]

    @property
    def metric_titles(self) -> list[str]:
        shown = [self.table.metrics[index] for index in self.metrics]
        return [f"{metric.title} {metric.arrow}".strip() for metric in shown]

    def entries(self, method: Row, pair: int) -> list[Entry]:
        """A method's values on a pair; empty if it has none."""
        entries = method.places[pair].entries
        return [entries[index] for index in self.metrics] if entries else []

    def heading(self, pair: int) -> list[str]:
        """The lines above a pair's columns: its degradation, and its corpus if there are several."""
        table, own = self.table, self.table.pairs[pair]
        words = table.words_for(own)
        if list(table.degradations.values()).count(words) > 1:
            words = titles.with_key(words, own.degradation)
        lines = layout.wrapped(words, _LONGEST_HEADING * len(self.metrics))
        return [own.corpus, *lines] if len(self.protocols) > 1 else lines

    @property
    def protocols(self) -> dict[str, str]:
        """The protocol of each corpus."""
        pairs = [self.table.pairs[index] for index in self.pairs]
        return {pair.corpus: pair.protocol for pair in pairs}

    @property
    def gaps(self) -> list[Difference]:
        """The differences of its ranked values from the best ones."""
        gaps = []
        for method in self.table.shown:
            for pair in self.pairs:
                gaps += [entry.behind for entry in self.entries(method, pair) if entry.behind]
        return gaps

    @property
    def marks_ties(self) -> bool:
        """Whether only some leads are significant, so that a sentence alone cannot say which."""
        return len(set(map(_is_tie, self.gaps))) > 1

    @property
    def width(self) -> float:
        """An estimate in points."""
        widths = [_width_of_names(self.table)]
        has_heading = len(self.metrics) > 1  # a single metric is named in the caption
        for pair in self.pairs:
            columns = [_heading_lines(title) if has_heading else [] for title in self.metric_titles]
            for method in self.table.shown:
                for column, entry in zip(columns, self.entries(method, pair), strict=False):
                    column.append(entry.text + entry.spread + "*" * bool(entry.behind))
            of_values = sum(map(layout.width, columns))
            widths.append(max(of_values, layout.width(self.heading(pair))))
        return sum(widths)


def _divide(part: _Part) -> list[_Part]:
    """Divide the metrics among tables that fit a page. One metric always stays one table."""
    metrics = part.metrics
    if len(metrics) == 1 or layout.fits(part.width):
        return [part]
    if len(metrics) < len(part.pairs):
        return [replace(part, metrics=(metric,)) for metric in metrics]
    middle = (len(metrics) + 1) // 2
    first, second = (replace(part, metrics=half) for half in (metrics[:middle], metrics[middle:]))
    return _divide(first) + _divide(second)


def _blocks(part: _Part) -> list[_Part]:
    """Divide the test pairs of a table evenly among the fewest blocks that each fit a page."""
    blocks = [part]
    for count in range(1, len(part.pairs) + 1):
        size = math.ceil(len(part.pairs) / count)
        starts = range(0, len(part.pairs), size)
        blocks = [replace(part, pairs=part.pairs[start : start + size]) for start in starts]
        if all(layout.fits(block.width) for block in blocks):
            break
    return blocks


def _render(part: _Part, label: str) -> str:
    """Render a part as one float, whose caption explains it without the others."""
    blocks = _blocks(part)
    tabulars = [_tabular(block, part.marks_ties) for block in blocks]
    return layout.floating(label, _caption(part), tabulars, max(each.width for each in blocks))


def _tabular(part: _Part, marks_ties: bool) -> list[str]:
    table, span = part.table, len(part.metrics)
    columns = span * len(part.pairs)
    names = _names(table)
    lines = _header(part)
    for heading, section in table.sections:
        lines.append(r"\midrule")
        if heading:
            lines.append(row(rf"\multicolumn{{{1 + columns}}}{{l}}{{\emph{{{heading}}}}}"))
        for method in section:
            cells = [_name_cell(names[method.name], _caveats(method))]
            for pair in part.pairs:
                values = [_value(entry, marks_ties) for entry in part.entries(method, pair)]
                cells += values or ["--"] * span
            lines.append(row(*cells))
    return layout.tabular("l" + "c" * columns, lines)


def _header(part: _Part) -> list[str]:
    """The lines above the values: the test pairs, and below each its metrics if there are several."""
    headings = [layout.heading(part.heading(pair)) for pair in part.pairs]
    span = len(part.metrics)
    if span == 1:
        return [row("Method", *headings)]
    groups, rules = [], []
    for place, heading in enumerate(headings):
        groups.append(rf"\multicolumn{{{span}}}{{c}}{{{heading}}}")
        first_column = 2 + span * place  # counted from 1, after the column of the methods
        rules.append(rf"\cmidrule(lr){{{first_column}-{first_column + span - 1}}}")
    metrics = [layout.heading(_heading_lines(title)) for title in part.metric_titles]
    return [row("", *groups), " ".join(rules), row("Method", *metrics * len(headings))]


def _heading_lines(title: str) -> list[str]:
    return layout.wrapped(title, _LONGEST_HEADING)


def _caption(part: _Part) -> str:
    table = part.table
    entries: list[Entry] = []
    caveats: set[str] = set()
    for method in table.shown:
        caveats.update(_caveats(method))
        for pair in part.pairs:
            entries += part.entries(method, pair)
    scores = part.metric_titles[0] if len(part.metrics) == 1 else "Scores"
    has_channel = {table.metrics[index].name for index in part.metrics} <= {"psnr", "ssim"}
    in_words = _CHANNELS if has_channel else {}
    tests = []
    for corpus, protocol in part.protocols.items():
        tests.append(f"{corpus} ({in_words.get(protocol, f'protocol {protocol}')})")
    sentences = [f"{table.title.rstrip('.')}.", f"{scores} on {', '.join(tests)}."]
    sentences = list(map(escape, sentences))
    if any(entry.mark == "best" for entry in entries):
        sentences += [
            "The best value is bold, and the second-best underlined.",
            _significance(part),
        ]
    names = _names(table)
    remarks = [f"{reason}." for reason in _notes_on_values(table, entries)]
    for each in table.shown:
        if each.other_budget:
            remarks.append(f"{names[each.name]} differs in: {', '.join(each.other_budget)}.")
        if each.note:
            remarks.append(f"{names[each.name]}: {each.note}.")
    for each in table.rows:
        if any(each.places[pair].missing == DIVERGED for pair in part.pairs):
            name = names.get(each.name) or each.words.name or each.key
            remarks.append(f"{name} is {DIVERGED}.")
    remarks += [*_interpolation(part), table.legend]
    escaped = [*sentences, *_meanings(caveats), *map(escape, remarks)]
    return " ".join(filter(None, escaped))


def _significance(part: _Part) -> str:
    """The sentences, in LaTeX, that say which leads of the best values are significant."""
    gaps = part.gaps
    if not gaps:
        return "Significance was not tested."
    if all(gap.videos < FEWEST for gap in gaps):
        return f"No lead is significant, as that takes at least {FEWEST} test videos."
    if all(gap.lacks_seeds for gap in gaps):
        return "With one seed of a method, no lead over another trained method is significant."
    if part.marks_ties:
        verdict = (
            f"{_TIE}~marks the ranked values over which the best one's lead is not significant"
        )
        verdict += "; all other leads are"
    elif all(map(_is_tie, gaps)):
        verdict = "No lead of a best value is significant"
    else:
        verdict = "Each best value leads all other ranked ones significantly"
    samples = f"test {gaps[0].sample}s" + " and seeds" * any(gap.covers_seeds for gap in gaps)
    test = rf"paired $t$ intervals over {samples} at {100 * LEVEL:.0f}\,\%"
    if any(gap.comparisons > 1 for gap in gaps):
        test += ", with Bonferroni's correction for all pairs of ranked methods in a column"
    return f"{verdict} ({test})."


def _is_tie(gap: Difference) -> bool:
    return gap.verdict == "not distinguishable"


def how_trained(table: Table, trained: Sequence[trainings.Row]) -> str:
    """Render how the rows of a suite were trained as LaTeX; empty if none was.

    There are three tables: the budgets, the initial checkpoints and losses, and the tuning.
    """
    by_name = {each.entrant.name: each for each in trained}
    methods = [method for method in table.shown if method.name in by_name]
    if not methods:
        return ""
    names = _names(table)
    caveats = {method.name: method.words.tags for method in methods}
    meanings = _meanings(set[str]().union(*caveats.values()))
    texts: dict[str, Mapping[str, str]] = {}
    for method in methods:
        own = by_name[method.name]
        cells = dict(zip(trainings.COLUMNS, own.cells(), strict=True))
        cells |= dict(zip(trainings.TUNING_COLUMNS, own.tuning_cells(), strict=True))
        texts[method.name] = cells | {"Other budget in": ", ".join(method.other_budget) or "–"}

    def render(number: int, caption: str, alignments: Mapping[str, str], longest: int) -> str:
        headings = [layout.heading(_heading_lines(text), side) for text, side in alignments.items()]
        lines = [row("Method", *headings), r"\midrule"]
        for name, of_method in texts.items():
            wrapped = [layout.wrapped(of_method[column], longest) for column in alignments]
            cells = map(layout.cell, wrapped)
            lines.append(row(_name_cell(names[name], caveats[name]), *cells))
        label = layout.label(f"{table.key}-training", number)
        caption = " ".join([escape(caption), *meanings])
        return layout.floating(
            label, caption, [layout.tabular("l" + "".join(alignments.values()), lines)]
        )

    figures = dict.fromkeys(["Steps", "Samples", "Parameters", "Training time"], "r")
    if any(method.other_budget for method in methods):
        figures["Other budget in"] = "l"
    words = dict.fromkeys(["Initial checkpoint", "Losses"], "l")
    tuning = dict.fromkeys(trainings.TUNING_COLUMNS, "l")
    return "\n".join(
        [
            render(1, f"How each method was trained. {trainings.LEGEND}", figures, _LONGEST_TEXT),
            render(
                2, "The initial checkpoint and the losses of each method.", words, _LONGEST_TEXT
            ),
            render(
                3, f"How each method was tuned. {trainings.TUNING_LEGEND}", tuning, _LONGEST_SETTING
            ),
        ]
    )


def _names(table: Table) -> dict[str, str]:
    """What a paper calls each row, by `Row.name`."""
    names = titles.told_apart({each.key: each.words for each in table.shown})
    for_rows = {}
    for each in table.shown:
        name = names[each.key]
        # A key has the number of seeds already.
        for_rows[each.name] = name if each.key in name else lineup.label(name, each.seeds)
    return for_rows


def _name_cell(name: str, caveats: Iterable[str]) -> str:
    marks = "$^,$".join(_MARKS[caveat] for caveat in caveats)
    return layout.cell(layout.wrapped(name, _LONGEST_NAME)) + marks


def _width_of_names(table: Table) -> float:
    names = _names(table)
    lines = ["Method"]
    for method in table.shown:
        room_for_marks = "*" * len(_caveats(method))
        wrapped = layout.wrapped(names[method.name], _LONGEST_NAME)
        lines += [line + room_for_marks for line in wrapped]
    return layout.width(lines)


def _meanings(caveats: set[str]) -> list[str]:
    """For each of these keys of `_MARKS`, a sentence in LaTeX that explains its symbol."""
    sentences = []
    for caveat, mark in _MARKS.items():
        if caveat in caveats:
            meaning = f"{caveat}, {titles.TAGS[caveat]}" if caveat in titles.TAGS else caveat
            sentences.append(f"{mark}~{meaning}.")
    return sentences


def _notes_on_values(table: Table, entries: Iterable[Entry]) -> list[str]:
    """The footnotes of single values, such as why one is missing, each once."""
    numbers: set[int] = set()
    for entry in entries:
        numbers.update(entry.notes)
    return [table.notes[number - 1].rstrip(".") for number in sorted(numbers)]


def _interpolation(part: _Part) -> list[str]:
    """A sentence for each test pair on which methods follow the shared interpolator."""
    table, names = part.table, _names(part.table)
    numbers = {n for n, note in enumerate(table.notes, 1) if note.startswith(INTERPOLATED)}
    sentences = []
    for index in part.pairs:
        scored = [each for each in table.shown if each.places[index].entries]
        own = [each for each in scored if numbers.isdisjoint(each.notes + each.places[index].notes)]
        if len(own) < len(scored):
            but = f" but {', '.join(names[each.name] for each in own)}" if own else ""
            column = " ".join(part.heading(index))
            sentences.append(
                f"Under “{column}”, all methods{but} get the missing frames from a shared interpolator."
            )
    return sentences


def _caveats(method: Row) -> list[str]:
    """The keys of `_MARKS` that apply to a row."""
    applies = {PARTIAL: method.partial, _OTHER_BUDGET: bool(method.other_budget)}
    given = (*method.words.tags, *method.caveats)
    return [caveat for caveat in _MARKS if caveat in given or applies.get(caveat)]


def _value(entry: Entry, marks_ties: bool) -> str:
    text = escape(entry.text)
    marked = {"best": rf"\textbf{{{text}}}", "second": rf"\underline{{{text}}}", "": text}
    tie = _TIE if marks_ties and entry.behind and _is_tie(entry.behind) else ""
    return " ".join(filter(None, (marked[entry.mark], escape(entry.spread)))) + tie

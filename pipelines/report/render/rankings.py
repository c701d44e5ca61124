"""The best methods of each test pair for a terminal, with their intervals and costs.

Every name and word in the table is explained beside it.
"""

from __future__ import annotations

import textwrap
from collections.abc import Mapping, Sequence
from types import MappingProxyType

from rich.console import Group, RenderableType
from rich.table import Table
from rich.text import Text

from pipelines.evaluation.results import Cell
from pipelines.params import Step
from pipelines.report.analysis import answer, facts, lineup, progress, recipes, tables
from pipelines.report.analysis.answer import Answer, Contender
from pipelines.report.analysis.statistics import LEVEL
from pipelines.report.analysis.terminal_table import glossary, terminal_table

BEST, MAYBE_EQUAL, WORSE, RECOMMENDED = "best", "maybe equal", "worse", "recommended"
REFERENCE = "reference"
"""The words for a method's place on a test pair."""

_WIDE = 120
"""The width of a terminal, in characters, that has room for all columns of cost."""


def terminal(
    found: Sequence[Answer],
    width: int,
    degradations: Mapping[str, Sequence[Step]] = MappingProxyType({}),
) -> Group | Text:
    """Render rankings by one metric as a table for a terminal.

    Above the table, the names of methods and degradations are explained. Below it is a legend for
    words such as "maybe equal".

    Args:
        found: the rankings, one per test pair.
        width: the width of the terminal in characters.
        degradations: the steps of each degradation, to say what it does.
    """
    if not found:
        return Text("No test pair has results of two methods yet.")
    corpora = {ranking.pair.corpus for ranking in found}
    title = "The best methods"
    if len(corpora) == 1:
        title += f" on {found[0].pair.corpus}"
    title += ", with intervals and costs"
    # The names come first, so that the table itself stays on the screen.
    parts: list[RenderableType] = []
    for heading, meanings in (
        ("Methods", _method_titles(found)),
        ("Degradations", _degradation_gists(found, degradations)),
    ):
        if meanings:
            parts += [Text(heading, style="bold"), glossary(meanings), Text()]
    parts += [Text(title, style="bold"), _table(found, width), Text(), glossary(_legend(found))]
    for remark in _remarks(found):
        parts += [Text(line) for line in textwrap.wrap(remark, width)]
    return Group(*parts)


def _places(ranking: Answer) -> list[tuple[str, Contender]]:
    """The best, the second-best and the recommended method and the best reference, each once.

    Each comes after the word for its place, such as `BEST`. A method without a rival has none.
    """
    second = ranking.second
    places = [(BEST if second else "", ranking.best)]
    if second and second is not ranking.recommended:
        places.append((MAYBE_EQUAL if second.is_near_best else WORSE, second))
    if ranking.recommended is not ranking.best:
        places.append((RECOMMENDED, ranking.recommended))
    return places + [(REFERENCE, contender) for contender in ranking.apart[:1]]


def _table(found: Sequence[Answer], width: int) -> Table:
    """A row for each of the `_places` of each ranking, and one for other methods near the best."""
    first = found[0]
    headings = ["", "", "method", f"{first.metric.label}\n{first.metric.unit}".strip()]
    headings += [f"gain over\n{first.reference}", "time per\nframe"]
    if width >= _WIDE:
        headings += ["delay", "GMAC", "parameters"]
    table = terminal_table(headings, figures=range(3, len(headings)))
    one_corpus = len({ranking.pair.corpus for ranking in found}) == 1
    for ranking in found:
        places = _places(ranking)
        pair_label = ranking.pair.degradation if one_corpus else ranking.pair.label
        for place, contender in places:
            emphasis = "bold" if place in (BEST, RECOMMENDED) else ""
            gain = answer.gained(ranking.metric, contender.gain) if contender.gain else ""
            cells = [
                Text(pair_label if contender is ranking.best else ""),
                Text(place, style=emphasis),
                Text(contender.label, style=emphasis),
                Text(ranking.metric.write(contender.value)),
                Text(gain),
                *map(Text, _costs(contender.cell)),
            ]
            table.add_row(*cells[: len(headings)])
        listed = {contender.method for _, contender in places}
        if others := [method for method in ranking.level if method not in listed]:
            is_everyone = len(others) > 1 and len(ranking.level) == len(ranking.ranked) - 1
            table.add_row("", MAYBE_EQUAL, Text("all others" if is_everyone else "\n".join(others)))
    return table


def _costs(cell: Cell) -> list[str]:
    """The time per frame, the delay, the GMAC and the parameters; dashes if not measured."""
    timing, cost = cell.timing, cell.cost
    times = [timing.seconds_per_frame, timing.delay] if timing else [None, None]
    counts = [facts.human(cost.gmacs), f"{cost.parameters:,}"] if cost else ["–", "–"]
    return [*map(facts.duration, times), *counts]


def _method_titles(found: Sequence[Answer]) -> dict[str, str]:
    """The names that papers use, for the methods in the table that have one."""
    titles = {}
    for ranking in found:
        for _, contender in _places(ranking):
            if contender.title:
                titles[contender.label] = contender.title
    if any("Lite" in title for title in titles.values()):
        titles[""] = "Lite is the small network that comes with vsr."
    return titles


def _degradation_gists(
    found: Sequence[Answer], degradations: Mapping[str, Sequence[Step]]
) -> dict[str, str]:
    """What each degradation in the table does to the test clips; nothing without `degradations`."""
    gists = {}
    for ranking in found if degradations else ():
        name = ranking.pair.degradation
        steps = degradations.get(name, [])
        gists[name] = recipes.title(steps) if steps else "LR frames that come with the clips"
    return gists


def _legend(found: Sequence[Answer]) -> dict[str, str]:
    """The meanings of the words and signs in the table."""
    metric = found[0].metric
    places: set[str] = set()
    machines = set()
    has_reference = []
    for ranking in found:
        places.update(place for place, _ in _places(ranking))
        has_reference.append(any(contender.gain for contender in ranking.shown))
        if ranking.level:
            places.add(MAYBE_EQUAL)
        if ranking.best.cell.timing:
            machines.add(ranking.best.cell.timing.setting(passes=False))
    margin = f"{metric.write(found[0].margin or 0)} {metric.unit}".strip()
    meanings = {
        BEST: f"the {'highest' if metric.higher else 'lowest'} mean {metric.label} on the test clips",
        MAYBE_EQUAL: "its gap to the best method is not significant",
        WORSE: "the runner-up, whose gap to the best method is significant",
        RECOMMENDED: f"faster than the best, and at most {margin} worse",
        REFERENCE: "the best of the references, which are not ranked",
    }
    if needed := max(ranking.too_few_clips for ranking in found):
        meanings[MAYBE_EQUAL] += f",\nas is every gap on fewer than {needed}"
    if any(ranking.lacks_seeds for ranking in found):
        meanings[MAYBE_EQUAL] += ",\nas is every gap between trainings with one seed"
    legend = {place: meaning for place, meaning in meanings.items() if place in places}
    exceptions = tables.named(
        (ranking.pair.degradation, [f"over {ranking.reference}"])
        for ranking in found
        if ranking.reference != found[0].reference
    )
    if not all(has_reference):
        exceptions = "; ".join(filter(None, (exceptions, "empty without a reference's score")))
    if exceptions:
        legend["gain"] = exceptions
    legend["±"] = f"{LEVEL:.0%} confidence interval over the videos, and over any seeds"
    if machines:
        legend["time"] = "with priors and adaptation, measured on\n" + "\n".join(sorted(machines))
    return legend


def caveats(found: Sequence[Answer]) -> list[str]:
    """A sentence for each caveat of a ranked method, such as that its frames were saved lossily."""
    sentences = []
    marked: dict[str, dict[str, None]] = {}
    for ranking in found:
        for contender in ranking.shown:
            for caveat in tables.caveats_of(contender.cell):
                if caveat in progress.MARKS:  # many rows may have these, so they share a sentence
                    marked.setdefault(caveat, {})[contender.label] = None
                else:
                    sentences.append(f"{contender.label} is {caveat}.")
    sentences += [f"{mark.capitalize()}: {', '.join(labels)}." for mark, labels in marked.items()]
    return list(dict.fromkeys(sentences))


def _remarks(found: Sequence[Answer]) -> list[str]:
    """The sentences below the table: the methods' caveats, and the first `Answer.undecided`."""
    remarks = caveats(found)
    marks: dict[str, list[str]] = {}
    for ranking in found:
        marks |= {each.label: [lineup.mark(each.other_budget)] for each in ranking.ranked}
    if marked := tables.named(marks.items()):
        remarks.append(marked)
    for ranking in found:
        question = ranking.undecided()
        if question:
            remarks.append(f"{ranking.pair.label}: {question}")
            break
    return remarks

"""The texts around a table's values: footnotes, caveats, and why a value is missing."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace

from pipelines.evaluation.results import Cell, Scores
from pipelines.params import Params
from pipelines.report.analysis.tables.lookup import find
from pipelines.report.analysis.tables.parts import Beside, Entry, Heading, Pair, named
from pipelines.report.papers import verdicts
from pipelines.report.papers.comparable import other_prior, other_profile

PARTIAL = "scored on a part of the frames, and so not ranked"


def footnotes(texts: Iterable[str], notes: list[str]) -> tuple[int, ...]:
    """Return the footnote numbers of `texts`, sorted and counted from 1.

    `notes` holds the table's footnotes so far. Texts that it lacks are appended to it.
    """
    numbers = []
    for text in texts:
        if text not in notes:
            notes.append(text)
        numbers.append(notes.index(text) + 1)
    return tuple(sorted(set(numbers)))


def why_missing(cell: Cell | None, protocol: str) -> str | None:
    """The reason why a cell has no values, or None if it has some."""
    if cell is None:
        return "not run"
    if not cell.applicable:
        return cell.why_no_scores
    return None if protocol in cell.protocols else f"not scored by protocol {protocol}"


def missing(params: Params, pair: Pair, cells: Sequence[Cell]) -> str:
    """List, as text, the methods that have results on other pairs but not on this one, and why."""
    cell_index = find(cells)
    with_results = {cell.method for cell in cells}
    reasons = []
    for method in params.tested:
        if method in with_results:
            cell = cell_index.get((method, pair.corpus, pair.degradation))
            reasons.append((method, [why_missing(cell, pair.protocol)]))
    return named(reasons)


def explained(entries: Iterable[Entry], scores: Scores, notes: list[str]) -> tuple[Entry, ...]:
    """Return the entries with a footnote on each missing value; new footnotes go into `notes`."""
    with_notes = []
    for entry in entries:
        if entry.value is None:
            reason = _why_skipped(entry.metric, scores)
            entry = replace(entry, notes=footnotes([reason], notes))
        with_notes.append(entry)
    return tuple(with_notes)


def _why_skipped(metric: Heading, scores: Scores) -> str:
    reason = scores.skipped.get(metric.name)
    return f"{metric.label} was skipped: {reason}" if reason else f"{metric.label} was not computed"


def beside(
    params: Params, cell: Cell, protocol: str, entry: Entry, notes: list[str]
) -> Beside | None:
    """Return the published figure to show beside a table entry, or None if there is none.

    A footnote with its source, its comparability and any other figures is added to `notes`.
    """
    verdict = (
        None if entry.value is None else verdicts.judge(params, cell, protocol, entry.metric.name)
    )
    if verdict is None:
        return None
    figure = verdict.figure
    comparable = verdict.kind != "not comparable"
    remarks = [f"published in {figure.where} ({figure.setting})", *figure.remarks]
    remarks += [f"also {other.text} in {other.where}" for other in verdict.others]
    remarks.append(f"comparable: {verdict.why}" if comparable else str(verdict))
    difference = None if figure.misprint else verdict.difference
    return Beside(
        figure.text,
        figure.value,
        difference,
        comparable,
        footnotes(["; ".join(filter(None, remarks))], notes),
        verdict.kind,
    )


def caveats_of(cell: Cell) -> list[str]:
    """Return the warnings about a result, such as that it is partial, lossy or misaligned."""
    return [PARTIAL] * cell.partial + list(cell.caveats)


def deviations(params: Params, cells: Iterable[Cell | None]) -> str:
    """Describe how the profile and prior of a method's results differ from those of its paper.

    An example is `profile small; flow by dis, not by RAFT`. It is empty if they do not differ.
    """
    profiles, priors = set(), set()
    for cell in filter(None, cells):
        if other_profile(cell, params.methods):
            profiles.add(f"profile {cell.profile}")
        priors.update(other_prior(cell))
    return "; ".join([*sorted(profiles), *sorted(priors)])

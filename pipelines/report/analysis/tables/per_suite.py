"""Builds the table of a suite: one row per method, and ranked values for each test pair."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace

from pipelines.evaluation import flat_frames
from pipelines.evaluation import metrics as registry
from pipelines.evaluation.results import Cell, Scores
from pipelines.params import Params, Suite
from pipelines.report.analysis import lineup, statistics, titles
from pipelines.report.analysis.lineup import Entrant, Lineup, Outcome
from pipelines.report.analysis.statistics import Difference
from pipelines.report.analysis.tables.lookup import pairs_of
from pipelines.report.analysis.tables.parts import Entry, Heading, Pair, Place, Row, Table, heading
from pipelines.report.analysis.tables.ranking import rank_scores, unranked_among
from pipelines.report.analysis.tables.remarks import (
    PARTIAL,
    beside,
    deviations,
    explained,
    footnotes,
    why_missing,
)


def suite(params: Params, key: str, cells: Iterable[Cell]) -> Table:
    """Build the table of the suite `key` of params.yaml from the results.

    A method has one row for all of its seeds. The references come first, as in papers.

    Raises:
        VSRError: the suite names an unknown metric.
    """
    definition = params.suites[key]
    entrants = Lineup(params)
    cells = [cell for cell in cells if cell.method in definition.methods]
    pairs = pairs_of(params, definition.corpora, definition.degradations)
    metrics, unscored = _metrics(params, definition, cells)
    listed = entrants.entrants(definition.methods)
    competing = entrants.entrants(
        cell.method for cell in cells if _is_in(definition, cell) and cell.competes
    )
    references = entrants.references(listed, [key])
    if all(entrant.name in references for entrant in competing):
        references = set()  # no trained method has a score yet
    listed.sort(key=lambda entrant: entrant.name not in references)
    other_budgets = entrants.other_budgets(
        [each for each in competing if each.name not in references], cells
    )

    # Values are ranked within a column, so the table is first built by pair, then by method.
    columns = []
    for pair in pairs:
        outcomes = entrants.outcomes(definition.methods, cells, pair.corpus, pair.degradation)
        by_name = {outcome.entrant.name: outcome for outcome in outcomes}
        column = [by_name.get(entrant.name) for entrant in listed]
        columns.append(_ranked(pair, column, metrics, references))

    notes: list[str] = []
    rows = []
    for index, entrant in enumerate(listed):
        results = [column[index] for column in columns]
        row = _method_row(params, entrant, results, other_budgets.get(entrant.name, ()), notes)
        rows.append(replace(row, is_reference=entrant.name in references))
    words = {name: titles.of_degradation(params, name) for name in definition.degradations}
    return Table(
        key, definition.title, metrics, tuple(pairs), tuple(rows), tuple(notes), words, unscored
    )


def _is_in(definition: Suite, cell: Cell) -> bool:
    """Whether a result has scores on one of a suite's test pairs."""
    is_on_pair = cell.corpus in definition.corpora and cell.degradation in definition.degradations
    return is_on_pair and cell.applicable


def _metrics(
    params: Params, definition: Suite, cells: Iterable[Cell]
) -> tuple[tuple[Heading, ...], str]:
    """Return the metrics of a suite that get columns, and a sentence on those that get none.

    A metric gets none if no result has it and no test of the suite asks for it, or if it is optional
    and no result has a value of it. If that is so for all, they stay, and each empty value says why.
    """
    metrics = tuple(heading(registry.get(name).name) for name in definition.metrics)
    asked: set[str] = set()
    optional: set[str] = set()
    for corpus in definition.corpora:
        asked.update(params.tests.corpora[corpus].metrics)
        optional.update(params.tests.corpora[corpus].optional or ())
    with_values: set[str] = set()
    skipped: dict[str, str] = {}
    for cell in cells:
        for scores in cell.protocols.values() if cell.corpus in definition.corpora else ():
            with_values.update(scores.metrics)
            skipped |= scores.skipped
    available = with_values | ((asked | skipped.keys()) - optional)
    scored = tuple(metric for metric in metrics if metric.name in available)
    if not scored or scored == metrics:
        return metrics, ""
    lacking = [metric.name for metric in metrics if metric not in scored]
    sentences = [f"Not scored: {name} {skipped[name]}." for name in lacking if name in skipped]
    if untested := ", ".join(name for name in lacking if name not in asked | skipped.keys()):
        sentences.append(
            f"Not scored: {untested}. Add that to the `metrics` of the test in params.yaml."
        )
    return scored, " ".join(sentences)


@dataclass(frozen=True)
class _Ranked:
    """A method's result on a test pair, None if it was not run, and its marked values."""

    pair: Pair
    outcome: Outcome | None
    entries: tuple[Entry, ...]
    warnings: Sequence[str]
    """A sentence for each metric whose ranking on this pair depends on frames without detail."""

    @property
    def cell(self) -> Cell | None:
        return self.outcome.cell if self.outcome else None


def _ranked(
    pair: Pair, column: Sequence[Outcome | None], metrics: Sequence[Heading], references: set[str]
) -> list[_Ranked]:
    """Mark the best values among the outcomes on a pair. `references` names those not to rank."""
    cells = [outcome.cell if outcome else None for outcome in column]
    scores = [_scores(cell, pair.protocol) for cell in cells]
    apart = set()
    by_method = {}
    for outcome, own_scores in zip(column, scores, strict=True):
        if outcome and own_scores:
            by_method[outcome.cell.method] = own_scores
            if outcome.entrant.name in references:
                apart.add(outcome.cell.method)
    warnings = flat_frames.changed_rankings(by_method, [metric.name for metric in metrics])
    ranked = []
    marked = rank_scores(scores, metrics, unranked_among(cells, apart))
    rivals = [each for each in column if each and each.entrant.name not in references]
    gaps = {metric.name: _gaps(rivals, pair.protocol, metric) for metric in metrics}
    for outcome, entries in zip(column, marked, strict=True):
        with_spreads = []
        for entry in entries:
            spread = outcome.spread(pair.protocol, entry.metric.name) if outcome else None
            behind = gaps[entry.metric.name].get(outcome.entrant.name) if outcome else None
            deviation = spread.deviation if spread else None
            with_spreads.append(replace(entry, deviation=deviation, behind=behind))
        ranked.append(_Ranked(pair, outcome, tuple(with_spreads), warnings))
    return ranked


def _gaps(rivals: Sequence[Outcome], protocol: str, metric: Heading) -> dict[str, Difference]:
    """The difference of each ranked outcome from the best one, by the name of its entrant."""
    ranked = lineup.best_first(rivals, protocol, metric.name, metric.higher)
    gaps = {}
    for outcome in ranked[1:]:
        gap = outcome.minus(
            ranked[0], protocol, metric.name, bool(metric.higher), metric.resolution
        )
        if gap:
            gaps[outcome.entrant.name] = gap.among(statistics.pairs_among(len(ranked)))
    return gaps


def _method_row(
    params: Params,
    entrant: Entrant,
    results: Sequence[_Ranked],
    other_budget: tuple[str, ...],
    notes: list[str],
) -> Row:
    """Build a method's row from its result on each pair. New footnotes are appended to `notes`."""
    cells = [result.cell for result in results if result.cell]
    # A note that all of its results have stands once, beside the method's name.
    shared_notes = _shared_notes(cells)
    row_footnotes = footnotes(shared_notes, notes)
    places = [_place(params, result, shared_notes, notes) for result in results]

    partial = any(cell.partial for cell in cells)
    caveats: dict[str, None] = {}
    for cell in cells:
        caveats |= dict.fromkeys(cell.caveats)
    warning = PARTIAL if partial else deviations(params, cells)
    seeds = max((len(result.outcome.seeds) for result in results if result.outcome), default=1)
    methods = {cell.method for cell in cells}
    key = methods.pop() if len(methods) == 1 else entrant.key
    return Row(
        name=entrant.name,
        detail=_trained_on(cells),
        places=tuple(places),
        notes=row_footnotes,
        tag="; ".join(filter(None, (warning, *caveats, lineup.mark(other_budget)))),
        partial=partial,
        caveats=tuple(caveats),
        words=titles.label(cells[0], params) if cells else titles.Label(),
        key=lineup.label(key, seeds),
        seeds=seeds,
        other_budget=other_budget,
        note=entrant.note,
    )


def _shared_notes(cells: Iterable[Cell]) -> list[str]:
    """The notes that every applicable one of these results has."""
    applicable = [cell for cell in cells if cell.applicable]
    shared = list(applicable[0].notes) if applicable else []
    for cell in applicable[1:]:
        shared = [note for note in shared if note in cell.notes]
    return shared


def _place(params: Params, result: _Ranked, shared_notes: list[str], notes: list[str]) -> Place:
    """A result's values with their published figures, and footnotes other than `shared_notes`."""
    cell, protocol = result.cell, result.pair.protocol
    scores = _scores(cell, protocol)
    if cell is None or scores is None:
        return Place((), why_missing(cell, protocol))
    entries = []
    for entry in explained(result.entries, scores, notes):
        # Each of those sentences begins with its metric's name.
        warnings = [text for text in result.warnings if text.startswith(f"{entry.metric.name} ")]
        numbers = entry.notes + footnotes(warnings, notes)
        published = beside(params, cell, protocol, entry, notes)
        entries.append(replace(entry, notes=numbers, published=published))
    own_notes = [note for note in cell.notes if note not in shared_notes]
    return Place(tuple(entries), None, footnotes(own_notes + _lossless(scores), notes))


def _scores(cell: Cell | None, protocol: str) -> Scores | None:
    return cell.protocols.get(protocol) if cell and cell.applicable else None


def _lossless(score: Scores) -> list[str]:
    """Return a note on the frames identical to the ground truth, if there are any."""
    note = (
        f"{score.lossless} of {score.frames} frames are identical to the ground truth and count "
        "with the maximum PSNR"
    )
    return [note] if score.lossless else []


def _trained_on(cells: Iterable[Cell]) -> str:
    """A phrase such as `trained on reds · bi_x4`; empty for a method without a training here."""
    pairs = sorted({cell.trained_on for cell in cells if cell.trained_on})
    return f"trained on {', '.join(pairs).replace('/', ' · ')}" if pairs else ""

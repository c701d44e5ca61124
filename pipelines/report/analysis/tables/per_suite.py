"""Builds the table of a suite: one row per method, and ranked values for each test pair."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace

from pipelines.evaluation import flat_frames, versions
from pipelines.evaluation import metrics as registry
from pipelines.evaluation.results import Cell, Scores
from pipelines.params import Params, Suite
from pipelines.report.analysis import titles
from pipelines.report.analysis.tables.lookup import find, metrics_in, pairs_of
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

    Raises:
        VSRError: the suite names an unknown metric.
    """
    definition = params.suites[key]
    cell_index = find(cells)
    pairs = pairs_of(params, definition.corpora, definition.degradations)
    metrics, unscored = _metrics(params, definition, cell_index.values())

    # Values are ranked within a column, so the table is first built by pair, then by method.
    results_by_method: dict[str, list[_Ranked]] = {method: [] for method in definition.methods}
    for pair in pairs:
        column = [
            cell_index.get((method, pair.corpus, pair.degradation)) for method in definition.methods
        ]
        scores = [_scores(cell, pair.protocol) for cell in column]
        ranked = rank_scores(scores, metrics, unranked_among(column))
        by_method = {
            method: each for method, each in zip(definition.methods, scores, strict=True) if each
        }
        mixtures = [
            *versions.mixed_metrics(filter(None, column)),
            *flat_frames.changed_rankings(by_method, definition.metrics),
        ]
        for method, cell, entries in zip(definition.methods, column, ranked, strict=True):
            results_by_method[method].append(_Ranked(pair, cell, entries, mixtures))

    notes: list[str] = []
    rows = [
        _method_row(params, method, results, notes) for method, results in results_by_method.items()
    ]
    words = {name: titles.of_degradation(params, name) for name in definition.degradations}
    return Table(
        key, definition.title, metrics, tuple(pairs), tuple(rows), tuple(notes), words, unscored
    )


def _metrics(
    params: Params, definition: Suite, cells: Iterable[Cell]
) -> tuple[tuple[Heading, ...], str]:
    """Return the metrics of a suite that get columns, and a sentence on those that get none.

    A metric gets none if no test of the suite asks for it and no result has it. If that is so for
    all of them, they stay, and each empty value says why.
    """
    metrics = tuple(heading(registry.get(name).name) for name in definition.metrics)
    available: set[str] = set()
    for corpus in definition.corpora:
        available.update(params.tests.corpora[corpus].metrics)
    for cell in cells:
        if cell.corpus in definition.corpora:
            available |= metrics_in(cell.protocols.values())
    scored = tuple(metric for metric in metrics if metric.name in available)
    if not scored or scored == metrics:
        return metrics, ""
    names = ", ".join(metric.name for metric in metrics if metric not in scored)
    return scored, f"Not scored: {names}. Add that to the `metrics` of the test in params.yaml."


@dataclass(frozen=True)
class _Ranked:
    """A method's result on a test pair, None if it was not run, and its marked values."""

    pair: Pair
    cell: Cell | None
    entries: tuple[Entry, ...]
    mixtures: Sequence[str]
    """Return a sentence for each metric whose values on this pair need a warning.

    They come from several versions of a tool, or their ranking depends on frames without detail.
    """


def _method_row(params: Params, method: str, results: Sequence[_Ranked], notes: list[str]) -> Row:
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
    tag = "; ".join(filter(None, (warning, *caveats)))
    title = titles.title(cells[0], params) if cells else ""
    detail = _trained_on(cells)
    return Row(method, detail, tuple(places), row_footnotes, tag, partial, tuple(caveats), title)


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
        mixtures = [text for text in result.mixtures if text.startswith(f"{entry.metric.name} ")]
        numbers = entry.notes + footnotes(mixtures, notes)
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

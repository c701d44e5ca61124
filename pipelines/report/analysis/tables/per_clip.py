"""Builds the tables of a test pair's clips: one row per clip, and ranked values for each method."""

from __future__ import annotations

from collections.abc import Container, Iterable, Sequence
from dataclasses import replace

from pipelines.evaluation.results import Cell, ClipScores, Scores
from pipelines.report.analysis.lineup import Lineup
from pipelines.report.analysis.tables.lookup import metrics_in, scored
from pipelines.report.analysis.tables.parts import ClipTable, Heading, Pair, Place, Row, heading
from pipelines.report.analysis.tables.ranking import rank_scores, unranked_among
from pipelines.report.analysis.tables.remarks import explained


def clip_tables(
    entrants: Lineup,
    pair: Pair,
    methods: Sequence[str],
    cells: Iterable[Cell],
    metrics: Sequence[str] = ("psnr", "ssim"),
    limit: int = 100,
) -> list[ClipTable]:
    """Build the per-clip tables of a test pair, one per protocol, the pair's own first.

    At most `limit` clips are listed. A metric that no method was scored by has no column.
    """
    return [
        _clip_table(entrants, replace(pair, protocol=protocol), results, metrics, limit)
        for protocol, results in scored(pair, methods, cells)
    ]


def _clip_table(
    entrants: Lineup,
    pair: Pair,
    results: Sequence[tuple[Cell, Scores]],
    metrics: Sequence[str],
    limit: int,
) -> ClipTable:
    """Build one of the `clip_tables` from the results that the pair's protocol scored."""
    scores = [method_scores for _, method_scores in results]
    present = metrics_in(scores)
    columns = tuple(heading(name) for name in metrics if name in present)
    cells = [cell for cell, _ in results]
    unranked = unranked_among(cells, entrants.references_among(cells))
    clips: set[str] = set()
    for method_scores in scores:
        clips.update(method_scores.clips)
    rows = []
    for clip in sorted(clips)[:limit]:
        of_clip = [method_scores.clips.get(clip) for method_scores in scores]
        rows.append(_clip_row(clip, of_clip, columns, unranked))

    # Only the row of the means says why a value is missing.
    notes: list[str] = []
    means = _clip_row("mean over clips", scores, columns, unranked)
    places = [
        replace(place, entries=explained(place.entries, method_scores, notes))
        for place, method_scores in zip(means.places, scores, strict=True)
    ]
    rows.append(replace(means, places=tuple(places)))
    methods = tuple(cell.method for cell, _ in results)
    return ClipTable(pair, columns, methods, tuple(rows), tuple(notes), max(0, len(clips) - limit))


def _clip_row(
    name: str,
    scores: Sequence[ClipScores | None],
    metrics: Sequence[Heading],
    unranked: Container[int],
) -> Row:
    """A row with one clip's scores, or the means, of each method; None where it has none."""
    places = []
    for entries in rank_scores(scores, metrics, unranked):
        places.append(Place(entries) if entries else Place((), "not run"))
    frames = sorted({score.frames for score in scores if score is not None})
    noun = "frame" if frames == [1] else "frames"
    return Row(name, f"{' or '.join(map(str, frames))} {noun}", tuple(places))

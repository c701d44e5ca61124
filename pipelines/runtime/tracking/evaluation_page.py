"""Makes an evaluation's page lead to its evidence: its images, its training and its weights.

MLflow shows only the first 100 pixels of a run's description, and fades a longer one. So that has
just a row of small crops with links beside it. The large crops and the notes are artifacts.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from html import escape as html_escape
from pathlib import Path
from tempfile import TemporaryDirectory

from PIL import Image

from pipelines.evaluation.results import Cell
from pipelines.report.render.markdown_text import escape
from pipelines.runtime import tracking
from pipelines.runtime.tracking import crops, searches
from pipelines.runtime.tracking.links import Links
from pipelines.runtime.tracking.membership import Changes, changed
from pipelines.runtime.tracking.origins import Origin
from pipelines.runtime.tracking.stage_runs import DESCRIPTION, EVALUATIONS
from pipelines.support.disk import digests

_LARGE_CROPS, _SMALL_CROPS, _NOTES = "crop.png", "crop_small.png", "notes.md"

_HAS_CROPS = "vsr.crops"
"""The tag with the name of a run's crop in the charts, once its images are logged."""
_NOTES_HASH = "vsr.notes"
"""The tag with a hash of the logged notes, so that they are sent only when they change."""


def update(
    runs: Sequence[tuple[tracking.Run, Mapping[str, str]]],
    cells: Sequence[Cell],
    origins: Mapping[str, Origin],
) -> None:
    """Give each evaluation its crops, links, notes, search and gain from neighbouring frames.

    Only what has changed is sent to MLflow.

    Args:
        runs: one or more evaluations, with their tags.
        cells: the results, from `same_frames.current`.
        origins: those of the results' networks, by name.

    Raises:
        VSRError: a sample image is damaged, or MLflow does not answer.
    """
    results = {(cell.method, cell.corpus, cell.degradation): cell for cell in cells}
    links = Links.of(EVALUATIONS)
    for run, tags in runs:
        cell = results.get((tags["vsr.name"], tags["vsr.corpus"], tags["vsr.degradation"]))
        if cell is None or not cell.applicable:
            continue
        origin = origins[cell.method]
        wanted = _log_crops(run, tags, cell)
        # Without the record, as in a clone, what an earlier report has logged from it stays.
        if origin.record or _NOTES_HASH not in tags:
            wanted |= _log_notes(run, tags, cell, origin)
        pages = _pages_of(origin)
        if _notes(cell, origin) or tags.get(_NOTES_HASH):
            pages["Notes"] = links.artifact(run.id, _NOTES)
        large_crops = links.artifact(run.id, _LARGE_CROPS) if crops.folder_of(cell) else None
        summary = _summary(run, pages, large_crops)
        wanted[DESCRIPTION] = f"{summary}\n\n{_written_by_user(tags, run, cell)}".strip()
        run.tag(changed(tags, wanted))


def _log_crops(run: tracking.Run, tags: Mapping[str, str], cell: Cell) -> Changes:
    """Log a result's crops for the charts and for its page, unless it has them; return its tags."""
    folder = crops.folder_of(cell)
    if folder is None or _HAS_CROPS in tags:
        return {}
    panes = crops.panes(folder)
    images = {_LARGE_CROPS: crops.sheet(panes), _SMALL_CROPS: crops.strip(panes)}
    run.images(0, {crops.name(cell, folder): images[_LARGE_CROPS]}, thumbnails=False)
    with TemporaryDirectory() as temporary:
        for name, image in images.items():
            Image.fromarray(image).save(Path(temporary, name), compress_level=1)
            run.artifact(Path(temporary, name))
    return {_HAS_CROPS: crops.name(cell, folder)}


def _log_notes(run: tracking.Run, tags: Mapping[str, str], cell: Cell, origin: Origin) -> Changes:
    """Log a result's notes and its gain from neighbours, if they changed; return its tags."""
    notes = _notes(cell, origin)
    notes_hash = digests.of_text(notes)[:16] if notes else None
    if notes and tags.get(_NOTES_HASH) != notes_hash:
        with TemporaryDirectory() as temporary:
            Path(temporary, _NOTES).write_text(notes, encoding="utf-8")
            run.artifact(Path(temporary, _NOTES))
        gain = origin.record.get("neighbours_gain")
        if gain is not None:
            run.update({"neighbours_gain": gain})
    return {_NOTES_HASH: notes_hash, **searches.tags(origin.record.get("search"))}


def _notes(cell: Cell, origin: Origin) -> str:
    """A result's notes and its network's search as Markdown; empty if it has neither."""
    notes = list(cell.notes)
    gain = origin.record.get("neighbours_gain")
    if gain is not None:
        notes.append(f"gains {gain:+.2f} dB from neighbouring frames, on the validation clips")
    text = "".join(f"- {escape(note)}\n" for note in notes)
    if search := origin.record.get("search"):
        text += f"\n### Search\n\n{searches.markdown(search)}"
    return text


def _pages_of(origin: Origin) -> dict[str, str]:
    """The addresses of each stage of a network's training and of its weights, by link text."""
    pages = {}
    for number, address in enumerate(origin.trainings, 1):
        pages["Training" if len(origin.trainings) == 1 else f"Training, stage {number}"] = address
    if origin.model:
        pages["Weights"] = origin.model
    return pages


def _summary(run: tracking.Run, pages: Mapping[str, str], large_crops: str | None) -> str:
    """Our line of a description: the small crops, which link to the large ones, and the `pages`.

    It is a table in HTML, because Markdown cannot put several lines beside an image.
    """
    cells = []
    if large_crops:
        source = html_escape(f"get-artifact?path={_SMALL_CROPS}&run_uuid={run.id}")
        cells.append(f'<a href="{large_crops}"><img src="{source}"></a>&nbsp;&nbsp;')
    if pages:
        cells.append("<br>".join(f'<a href="{page}">{text}</a>' for text, page in pages.items()))
    row = "".join(f"<td>{cell}</td>" for cell in cells)
    return f'<table id="{run.id}"><tr>{row}</tr></table>' if cells else ""


def _written_by_user(tags: Mapping[str, str], run: tracking.Run, cell: Cell) -> str:
    """A description without our lines: the result's notes, and any that shows its crops."""
    notes = {f"- {note}" for note in cell.notes}
    marks = f'<table id="{run.id}">', f"(get-artifact?path={_LARGE_CROPS}&run_uuid={run.id})"
    kept = []
    for line in tags.get(DESCRIPTION, "").splitlines():
        if line not in notes and not any(mark in line for mark in marks):
            kept.append(line)
    return "\n".join(kept).strip()

"""What a paper needs besides tables: the command `viewers`, and the figures of `report`."""

from __future__ import annotations

import os
import re
from pathlib import Path
from typing import Annotated

import typer

from pipelines.support.errors import VSRError


def viewers(
    suite: Annotated[str, typer.Argument(metavar="SUITE", help="A suite of params.yaml.")],
    clips: Annotated[int, typer.Option(min=2, help="The most clips of each test pair.")] = 12,
    frames: Annotated[int, typer.Option(min=1, help="The most frames of each clip.")] = 50,
    trials: Annotated[int, typer.Option(min=1, help="The most comparisons per viewer.")] = 60,
) -> None:
    """Write a page on which viewers compare a suite's methods blindly.

    It needs no server. Put the files that the viewers save into votes/, and the report shows them.
    """
    from pipelines import params
    from pipelines.report.viewers import page
    from pipelines.runtime.reuse import freshness

    root, loaded = params.workspace(), params.load()
    cells = freshness.current_results(root, loaded)
    index, key = page.write(root, loaded, suite, cells, clips=clips, frames=frames, trials=trials)
    print(f"Page:   {os.path.relpath(index)} (send its folder to the viewers)")
    print(f"Key:    {os.path.relpath(key)} (commit it, and keep it from them)")
    print("Votes:  put their files into votes/, and run `vsr repro`")


def write_figure(
    suite: str, pair: str | None, clip: str | None, frame: int | None, box: str | None
) -> None:
    """Write a suite's figures into `figures/`: its strip of crops, and the curves that it has."""
    from pipelines import params
    from pipelines.report.analysis import restored, tables
    from pipelines.report.analysis.lineup import Lineup
    from pipelines.report.render import charts, learning_curves, robustness, strip
    from pipelines.runtime.reuse import freshness

    if box is not None and not re.fullmatch(r"\d+(, ?\d+){3}", box):
        raise VSRError(
            f"--box is {box!r}: give LEFT,TOP,WIDTH,HEIGHT in pixels, such as 64,32,96,96."
        )
    root, loaded = params.workspace(), params.load()
    results = freshness.current_results(root, loaded)
    pairs = restored.by_pair(loaded, suite, results)
    with_clip = (name for name, cells in pairs.items() if clip in cells[0].lead.clips)
    pair = pair or next(with_clip, next(iter(pairs)))
    cells = params.entry(f"pair of {suite}", pairs, pair)
    metric = tables.heading(loaded.suites[suite].metrics[0])
    by_suffix, caption = strip.draw(
        root, cells, metric, clip, frame, (*map(int, box.split(",")),) if box else None, loaded
    )
    files = {f"{suite}.{suffix}": data for suffix, data in by_suffix.items()}
    for curves in robustness.of_suite(loaded, suite, results):
        files[f"{suite}-{charts.file_name(curves.corpus, curves.shows)}.pdf"] = curves.pdf()
    own = [
        cell for cell in results if cell.applicable and cell.method in loaded.suites[suite].methods
    ]
    trainings, _ = learning_curves.read(loaded, own)
    styles = charts.series_of(loaded, own)
    for drawn in learning_curves.of_results(Lineup(loaded), own, trainings, styles):
        files[f"{suite}-{charts.file_name(drawn.trained_on, drawn.shows)}.pdf"] = drawn.pdf()
    written = _save_figures(root, files)
    print(f"{pair}, {caption}", *map(os.path.relpath, written), sep="\n")


def _save_figures(root: Path, contents: dict[str, bytes]) -> list[Path]:
    """Write files into `figures/`, whose `contents` are keyed by name, and return their paths.

    Raises:
        VSRError: one exists, and is not a figure as we wrote it. None is written then.
    """
    from pipelines.support.disk import atomic, digests, ownership

    folder = root / "figures"
    files = {folder / name: data for name, data in contents.items()}
    for file in filter(Path.exists, files):
        # A clone has no record. Matplotlib dates its PDFs unless told not to, as we do.
        pdf = file.with_suffix(".pdf")
        drawn = pdf.read_bytes() if pdf.is_file() else b""
        is_drawn_by_us = b"/Creator (Matplotlib" in drawn and b"Date (" not in drawn
        known = ownership.written(root, file)
        data = file.read_bytes()
        looks_ours = is_drawn_by_us and b"Matplotlib" in data
        is_ours = digests.md5(data) in known if known else looks_ours
        if not is_ours and data != files[file]:
            ownership.refuse(file, ["."])
    folder.mkdir(exist_ok=True)
    for file, data in files.items():
        ownership.record(root, file, {*ownership.written(root, file), digests.md5(data)})
        atomic.write(file, data)
    return list(files)

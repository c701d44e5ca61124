"""Commands that find the best network for one clip and show it on that clip: tune, preview."""

from __future__ import annotations

import math
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from pipelines.support import layout
from pipelines.support.errors import VSRError
from pipelines.support.machine.cpu import importing_torch, prepare_process
from pipelines.weights.default import DEFAULT

if TYPE_CHECKING:
    from pipelines.report.render.player import Preview

Clip = Annotated[Path, typer.Argument(metavar="CLIP", help="A video file or a folder of frames.")]


def tune(
    clip: Clip,
    folder: Annotated[
        Path,
        typer.Argument(metavar="DIR", help="A new folder for the workspace, or one to resume in."),
    ],
    footage: Annotated[
        Path | None,
        typer.Option(
            metavar="CLEAN",
            help="Clean footage that resembles the clip, to train on in place of generated clips.",
        ),
    ] = None,
    minutes: Annotated[float, typer.Option(metavar="N", help="How long to train.")] = 10,
    scale: Annotated[int, typer.Option(metavar="1|2|4", help="The factor to upscale by.")] = 4,
    weights: Annotated[
        list[str] | None,
        typer.Option(
            metavar="FILE|NAME",
            help=f"The network to fine-tune; repeat it for others to rank. By default {DEFAULT}, "
            "or BasicVSR on a GPU if it is downloaded.",
        ),
    ] = None,
) -> None:
    """Fine-tune a network for a clip, rank it, and preview the candidates on the clip.

    DIR becomes an ordinary workspace, with the best network as best.safetensors. Run the command
    again to resume.
    """
    if scale not in (1, 2, 4):
        raise VSRError(
            f"--scale is {scale}: give 1, 2 or 4; `vsr restore --scale` resizes the result to "
            f"any other."
        )
    if not 0 < minutes < math.inf:
        raise VSRError(f"--minutes is {minutes:g}: give a number above 0.")
    prepare_process()
    with importing_torch():
        from pipelines.tools.tuning import tune as tuning
        from pipelines.tools.tuning.workspace import Request

    folder = folder.expanduser()
    named = [str(Path(text).resolve()) if Path(text).exists() else text for text in weights or ()]
    result, command = tuning.tune(
        clip, folder, Request(str(footage.resolve()) if footage else None, minutes, scale, named)
    )
    _show(result, folder / layout.REPORT / "index.html")
    print(f"\nRestore the whole clip with:\n{command}")


def preview(
    clip: Clip,
    folder: Annotated[Path, typer.Argument(metavar="DIR", help="A new folder for the page.")],
    weights: Annotated[
        list[str] | None,
        typer.Option(
            metavar="FILE|NAME",
            help=f"A network to show; can be repeated. By default {DEFAULT} and lite_clean.",
        ),
    ] = None,
    scale: Annotated[float, typer.Option(help="The factor to upscale by.")] = 4,
) -> None:
    """Restore a few seconds of a clip with several networks, and compare them on a page."""
    if folder.exists() and (not folder.is_dir() or any(folder.iterdir())):
        raise VSRError(f"{folder} already exists: choose a new or empty folder.")
    prepare_process()
    with importing_torch():
        from pipelines.report.render import player
        from pipelines.support.disk.atomic import atomic_folder
        from pipelines.tools.footage import side_by_side
        from pipelines.tools.footage.model import load

    sample = side_by_side.open_sample(clip)
    models = {text: load(text) for text in weights or (DEFAULT, "lite_clean")} | {
        "bicubic": load(method="bicubic")
    }
    with atomic_folder(folder.resolve(), is_new=True) as building:
        result = side_by_side.restore_excerpt(sample, models, scale, building)
        player.write_page(result, building)
    _show(result, folder / "index.html")


def _show(preview: Preview, page: Path) -> None:
    rows = [("network", *preview.tracks[0].scores, "whole clip")]
    rows += [(track.name, *track.scores.values(), track.time) for track in preview.tracks]
    name, *widths = (max(map(len, column)) for column in zip(*rows, strict=True))
    print()
    for first, *cells in rows:
        print(first.ljust(name), *map(str.rjust, cells, widths, strict=False), sep="   ")
    print(*filter(None, ["", preview.verdict]), f"See them on your clip: {page}", sep="\n")

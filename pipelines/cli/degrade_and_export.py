"""The commands degrade and export, and the options that commands on footage share."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated

import typer

from pipelines.support.machine.cpu import importing_torch, prepare_process

Source = Annotated[
    Path,
    typer.Argument(
        metavar="SRC", help="A video, an image, a folder of frames, or a folder of clips."
    ),
]
Destination = Annotated[
    Path, typer.Argument(metavar="DST", help="Where to write; must not exist yet.")
]
Exclude = Annotated[
    list[str] | None,
    typer.Option(
        metavar="NAME",
        help="Leave out this clip, or this path in a folder; * is a wildcard. May be repeated.",
    ),
]
Range = Annotated[
    str | None,
    typer.Option("--range", help="Range of videos without such a tag: limited (default) or full."),
]
Raw = Annotated[
    str | None,
    typer.Option(
        metavar="WxH:FORMAT@FPS",
        help="Size, format and rate of frames without a header (.yuv), e.g. 320x180:yuv420p@24.",
    ),
]


def degrade(
    source: Source,
    destination: Destination,
    recipe: Annotated[str, typer.Option(help="A recipe of params.yaml, e.g. bi_x4.")],
    preview: Annotated[
        bool,
        typer.Option(
            "--preview",
            help="Only write an image of a frame after each step, to DST, which ends in .png.",
        ),
    ] = False,
    exclude: Exclude = None,
    raw: Raw = None,
    keep_fields: Annotated[
        bool,
        typer.Option(
            "--keep-fields",
            help="Degrade an interlaced video as it is, with its combing; by default it is an error.",
        ),
    ] = False,
) -> None:
    """Degrade footage to LR by a recipe.

    The output is PNG frames, or a video if DST is named like one (.mkv is lossless, .mp4 is not).
    """
    prepare_process()
    with importing_torch():
        from pipelines.tools.footage.degrade_command import degrade_files, preview_file

    (preview_file if preview else degrade_files)(
        source, destination, recipe, exclude=exclude, raw=raw, keep_fields=keep_fields
    )


def export(
    store: Annotated[
        Path, typer.Argument(metavar="STORE", help="A clip store, e.g. data/lr/parallax/bi_x4.")
    ],
    destination: Destination,
    clip: Annotated[list[str] | None, typer.Option(help="Only this clip; may be repeated.")] = None,
    split: Annotated[
        list[str] | None,
        typer.Option(help="Only the clips of this split, such as test; may be repeated."),
    ] = None,
    video: Annotated[
        bool,
        typer.Option("--video", help="Write <clip>.mp4; for a compressed LR clip, its own stream."),
    ] = False,
    lossless: Annotated[
        bool, typer.Option("--lossless", help="Write <clip>.mkv in FFV1, which keeps every pixel.")
    ] = False,
    npy: Annotated[
        bool, typer.Option("--npy", help="Write every frame, mask or flow as a NumPy array.")
    ] = False,
) -> None:
    """Write the frames, masks or flow of a store as ordinary files.

    Frames become PNG images or videos, masks PNG images, and flow Middlebury .flo files.
    Excerpts are listed with their splits in splits.csv.
    """
    from pipelines.tools.exporting.clips_command import export_clips

    export_clips(
        store, destination, clip or (), split or (), video=video, lossless=lossless, npy=npy
    )

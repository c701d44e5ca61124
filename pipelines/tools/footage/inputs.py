"""Opens the SRC of a command according to its options, and checks that DST lies outside it."""

from __future__ import annotations

import logging
from collections.abc import Iterable, Mapping
from dataclasses import replace
from fractions import Fraction
from pathlib import Path

from pipelines.clips import media, video
from pipelines.clips.discovery import Side
from pipelines.clips.media import Footage, Reading
from pipelines.clips.video.transparency import Alpha
from pipelines.support.errors import VSRError
from pipelines.tools.footage import edits
from pipelines.tools.footage.options import FileOptions

log = logging.getLogger(__name__)


def reading(
    side: Side | None, exclude: Iterable[str] | None, raw: str | None, *, photographs: bool = False
) -> Reading:
    """Build the `Reading` for the LR or HR side of a source from --exclude and --raw."""
    return Reading(
        side=side,
        exclude=tuple(exclude or ()),
        raw=video.raw_format_of(raw) if raw else None,
        photographs=photographs,
    )


def check_apart(source: Path, destination: Path) -> None:
    """Check that DST is not inside the folder SRC, where the next run would read it as input."""
    if source.is_dir() and source.resolve() in destination.resolve().parents:
        raise VSRError(
            f"DST {destination} lies in SRC {source}, and would be read as a part of it next time: "
            "choose another place."
        )


def check_name(destination: Path) -> None:
    """Reject a DST such as `.` or `..`, which a finished folder cannot be renamed to."""
    if destination.name in ("", ".."):
        raise VSRError(f"DST is {str(destination)!r}: give the name of a new folder or video.")


def open_lr(
    source: Path,
    destination: Path | None,
    options: FileOptions,
    fps: Fraction | None,
    deep: bool,
    failures: dict[str, str] | None = None,
) -> dict[str, Footage]:
    """Open the LR clips of SRC, keyed by name, and apply --from, --to and deinterlacing.

    Prints what these edits did, and any guess about a video's colours that the options bear on.

    Args:
        destination: DST, which is only checked; None for a stream.
        fps: the frame rate of a folder of frames, for times in --from and --to.
        deep: accept more than 8 bits per channel.
        failures: receives the reason for each clip of a folder that cannot be opened, keyed by clip
            name. Without it, the first such error is raised.
    """
    span = edits.position("--from", options.start), edits.position("--to", options.end)
    if destination:
        check_name(destination)
    alpha: Alpha = "refuse"
    if options.alpha is not None:
        alpha = "keep" if options.alpha else "drop"
    read_options = reading("lr", options.exclude, options.raw, photographs=True)
    read_options = replace(
        read_options, deep=deep, alpha=alpha, matrix=options.matrix, range=options.levels
    )
    clips = media.open_source(source, failures, read_options)
    if failures and not clips:
        raise VSRError(next(iter(failures.values())))
    _check_read(source, clips, options.raw, options.matrix, options.levels)
    if destination:
        check_apart(source, destination)
    return {
        name: _apply_edits(clip, span, options.field_order, fps) for name, clip in clips.items()
    }


def _check_read(
    source: Path,
    clips: Mapping[str, Footage],
    raw: str | None,
    matrix: str | None,
    levels: str | None,
) -> None:
    """Reject --raw, --matrix and --range if they apply to none of the clips.

    If one of them is in use, also prints which colour settings are guessed or overruled by tags.
    """
    videos = [(clip.path, clip.info) for clip in clips.values() if clip.info]
    if raw and not any(info.raw for _, info in videos):
        raise VSRError(
            f"--raw applies only to streams and .yuv files, but SRC is {source}: omit it."
        )
    if (matrix or levels) and not videos:
        raise VSRError(
            f"{'--matrix' if matrix else '--range'} applies only to streams and videos, but SRC is "
            f"{source}: omit it."
        )
    for path, info in videos:
        for note in (
            video.colour_notes(info, matrix, levels) if matrix or levels or info.raw else ()
        ):
            log.info(f"{path.name}: {note}.")


def _apply_edits(
    clip: Footage,
    span: tuple[edits.Position | None, edits.Position | None],
    fields: str | None,
    fps: Fraction | None,
) -> Footage:
    """Cut a clip to --from and --to, deinterlace it as `fields` says, and print what was done."""
    if any(span):
        clip, note = edits.part(clip, *span, fps)
        log.info(f"{clip.path.name}: {note}.")
    if fields:
        is_tagged = clip.info is not None and clip.info.interlaced
        clip, note = edits.progressive(clip, fields)
        if clip.fields or is_tagged:
            log.info(f"{clip.path.name}: {note}.")
    return clip

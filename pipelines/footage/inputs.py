"""Opens SRC by the options of a command, and checks that DST is apart from it."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import replace
from fractions import Fraction
from pathlib import Path

from pipelines.clips import media, video
from pipelines.clips.discovery import Side
from pipelines.clips.media import Footage, Reading, edits
from pipelines.clips.transparency import Alpha
from pipelines.footage.folders import say
from pipelines.footage.options import FileOptions
from pipelines.support.errors import VSRError


def reading(side: Side | None, exclude: Iterable[str] | None, raw: str | None) -> Reading:
    """What to read of a source, by the options --exclude and --raw."""
    return Reading(
        side=side, exclude=tuple(exclude or ()), raw=video.raw_format_of(raw) if raw else None
    )


def check_apart(source: Path, destination: Path) -> None:
    """Check that DST is not in SRC."""
    if source.is_dir() and source.resolve() in destination.resolve().parents:
        raise VSRError(
            f"DST {destination} lies in SRC {source}, and would be read as a part of it next time: choose another place."
        )


def check_name(destination: Path) -> None:
    """Check that DST has a name of its own, unlike `.` and `..`, which cannot be replaced by a finished folder."""
    if destination.name in ("", ".."):
        raise VSRError(f"DST is {str(destination)!r}: give the name of a new folder or video.")


def open_lr(
    source: Path,
    destination: Path,
    options: FileOptions,
    fps: Fraction | None,
    deep: bool,
    failures: dict[str, str] | None = None,
) -> dict[str, Footage]:
    """The clips of SRC as they are to be restored, with more than 8 bits only if `deep`. Says what is done to them besides.

    `failures` receives the reason for every clip of a folder that cannot be opened, by name; without it, the first is raised.
    """
    span = edits.position("--from", options.start), edits.position("--to", options.end)
    check_name(destination)
    alpha: Alpha = "refuse" if options.alpha is None else "keep" if options.alpha else "drop"
    how = reading("lr", options.exclude, options.raw)
    how = replace(how, deep=deep, alpha=alpha, matrix=options.matrix, range=options.levels)
    clips = media.open_source(source, failures, how)
    if failures and not clips:
        raise VSRError(next(iter(failures.values())))
    _check_read(source, clips, options.raw, options.matrix, options.levels)
    check_apart(source, destination)
    fields = options.fields or ("auto" if options.deinterlace else None)
    return {name: _edited(clip, span, fields, fps) for name, clip in clips.items()}


def _check_read(
    source: Path,
    clips: Mapping[str, Footage],
    raw: str | None,
    matrix: str | None,
    levels: str | None,
) -> None:
    """Check that the options for reading videos apply to one of the clips, and say where tags overrule them."""
    videos = [(clip.path, clip.info) for clip in clips.values() if clip.info]
    if raw and not any(info.raw for _, info in videos):
        raise VSRError(
            f"--raw applies only to streams and .yuv files, but SRC is {source}: omit it."
        )
    if (matrix or levels) and not videos:
        raise VSRError(
            f"{'--matrix' if matrix else '--range'} applies only to streams and videos, but SRC is {source}: omit it."
        )
    for path, info in videos:
        for note in (
            video.colour_notes(info, matrix, levels) if matrix or levels or info.raw else ()
        ):
            say(f"{path.name}: {note}.")


def _edited(
    clip: Footage,
    span: tuple[edits.Position | None, edits.Position | None],
    fields: str | None,
    fps: Fraction | None,
) -> Footage:
    """A clip after --from, --to and --deinterlace. Says what they did."""
    if any(span):
        clip, said = edits.part(clip, *span, fps)
        say(f"{clip.path.name}: {said}.")
    if fields:
        clip, said = edits.progressive(clip, fields)
        say(f"{clip.path.name}: {said}.")
    return clip

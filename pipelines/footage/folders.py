"""What restoring, degrading and scoring share: how SRC is read, checks of DST, and the loop over clips."""

from __future__ import annotations

import contextlib
import sys
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path

from pipelines.clips import video
from pipelines.clips.finding import Side
from pipelines.clips.footage import Footage, Reading
from pipelines.support.errors import VSRError
from pipelines.support.progress import Progress


def say(line: str) -> None:
    """Tell the user of a choice or a guess, on standard error."""
    print(line, file=sys.stderr, flush=True)


def reading(side: Side | None, exclude: Iterable[str] | None, raw: str | None) -> Reading:
    """What to read of a source, by the options --exclude and --raw."""
    return Reading(side=side, exclude=tuple(exclude or ()), raw=video.raw_format_of(raw) if raw else None)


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


def each_clip(
    clips: Mapping[str, Footage], destination: Path, work: Callable[[Footage, Progress], None], frames: int | None = None
) -> None:
    """Call `work` for every clip, which will write `frames` in total, if that is known. If some fail, the others still finish, and one error
    lists the failures."""
    new = not destination.exists()
    failures = {}
    try:
        with Progress(destination.name, len(clips), frames) as progress:
            for name, clip in clips.items():
                try:
                    work(clip, progress)
                    progress.clip()
                except VSRError as error:
                    for folder in Path(name).parents[:-1]:  # of a nested clip, unless they hold others
                        with contextlib.suppress(OSError):
                            (destination / folder).rmdir()
                    if len(clips) == 1:
                        raise
                    failures[name] = str(error)
    finally:
        if new:
            with contextlib.suppress(OSError):  # it fails if DST holds a finished clip, or is one
                destination.rmdir()
    if failures:
        reasons = "".join(f"\n  {name}: {reason}" for name, reason in failures.items())
        others = f", the others are in {destination}" if len(failures) < len(clips) else ""
        raise VSRError(f"{len(failures)} of {len(clips)} clips failed{others}:{reasons}")

"""Runs a command over the clips of a folder."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Mapping
from pathlib import Path

from pipelines.clips.media import Footage
from pipelines.support.console.progress import Progress
from pipelines.support.errors import VSRError


def each_clip(
    clips: Mapping[str, Footage],
    destination: Path,
    work: Callable[[Footage, Progress], None],
    frames: int | None = None,
    unopened: Mapping[str, str] | None = None,
) -> None:
    """Call `work` for every clip and show the progress. A failing clip does not stop the others.

    Args:
        destination: DST. Empty folders that failed clips leave behind are removed.
        frames: the total number of frames that `work` will write, if known.
        unopened: the reason for each clip that could not be opened, keyed by clip name.

    Raises:
        VSRError: after all clips were tried, one error that lists those in `unopened` and those
            that failed. If there is only one clip, its own error.
    """
    is_new = not destination.exists()
    failures = dict(unopened or {})
    count = len(clips) + len(failures)
    try:
        with Progress(destination.name, len(clips), frames) as progress:
            for name, clip in clips.items():
                try:
                    work(clip, progress)
                    progress.clip()
                except VSRError as error:
                    # Remove the parent folders of a nested clip, unless they hold other clips.
                    for folder in Path(name).parents[:-1]:
                        with contextlib.suppress(OSError):
                            (destination / folder).rmdir()
                    if count == 1:
                        raise
                    failures[name] = str(error)
    finally:
        if is_new:
            with contextlib.suppress(OSError):  # DST holds a finished clip, or is one
                destination.rmdir()
    if failures:
        reasons = "".join(f"\n  {name}: {reason}" for name, reason in failures.items())
        others = f", the others are in {destination}" if len(failures) < count else ""
        raise VSRError(f"{len(failures)} of {count} clips failed{others}:{reasons}")

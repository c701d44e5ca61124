"""The loop over the clips of a folder, and the lines that a command says on the way."""

from __future__ import annotations

import contextlib
import sys
from collections.abc import Callable, Mapping
from pathlib import Path

from pipelines.clips.media import Footage
from pipelines.support.errors import VSRError
from pipelines.support.progress import Progress


def say(line: str) -> None:
    """Tell the user of a choice or a guess, on standard error."""
    print(line, file=sys.stderr, flush=True)


def each_clip(
    clips: Mapping[str, Footage],
    destination: Path,
    work: Callable[[Footage, Progress], None],
    frames: int | None = None,
    unopened: Mapping[str, str] | None = None,
) -> None:
    """Call `work` for every clip, which will write `frames` in total, if that is known. If some fail, the others still finish, and one error
    lists the failures, after those of the clips that were `unopened`, by name."""
    new = not destination.exists()
    failures = dict(unopened or {})
    count = len(clips) + len(failures)
    try:
        with Progress(destination.name, len(clips), frames) as progress:
            for name, clip in clips.items():
                try:
                    work(clip, progress)
                    progress.clip()
                except VSRError as error:
                    for folder in Path(name).parents[
                        :-1
                    ]:  # of a nested clip, unless they hold others
                        with contextlib.suppress(OSError):
                            (destination / folder).rmdir()
                    if count == 1:
                        raise
                    failures[name] = str(error)
    finally:
        if new:
            with contextlib.suppress(OSError):  # it fails if DST holds a finished clip, or is one
                destination.rmdir()
    if failures:
        reasons = "".join(f"\n  {name}: {reason}" for name, reason in failures.items())
        others = f", the others are in {destination}" if len(failures) < count else ""
        raise VSRError(f"{len(failures)} of {count} clips failed{others}:{reasons}")

"""Exports the frames of a clip store as PNG files or videos."""

from __future__ import annotations

import re
import urllib.parse
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path

import numpy as np

from pipelines import video
from pipelines.clips.store import Store
from pipelines.support.disk.atomic import atomic_folder, shorten
from pipelines.support.errors import VSRError, unknown
from pipelines.video.images import write_png

Frames = Iterable[np.ndarray]


def export(
    store: Store,
    clips: Sequence[str],
    out: Path,
    as_video: bool,
    counted: Callable[[Frames], Frames] = iter,
    lossless: bool = False,
) -> None:
    """Write clips of a store as `<out>/<clip>/<frame>.png` or `<out>/<clip>.mp4`.

    The folder `out` appears only when it is complete.

    Args:
        store: the store to read.
        clips: the names of the clips to export.
        out: a new folder.
        as_video: write videos instead of PNG files.
        counted: wraps the frames of each clip, e.g. to show progress.
        lossless: write videos as `<clip>.mkv` in FFV1, which keeps every pixel.

    Raises:
        VSRError: `out` exists or cannot be written, the store lacks a clip, or see `video.encode`.
    """
    for clip in clips:
        if clip not in store.clips:
            raise unknown(f"clip of {store.path}", clip, store.clips)
    if out.exists():
        raise VSRError(f"{out} already exists: choose another name.")
    try:
        with atomic_folder(out) as folder:
            for clip in clips:
                frames = counted(store.frames(clip))
                if as_video or lossless:
                    path = folder / f"{exported_name(clip)}.{'mkv' if lossless else 'mp4'}"
                    video.encode(
                        frames,
                        path,
                        store.clips[clip].attributes.fps,
                        video.coding(path, codec="ffv1" if lossless else None),
                    )
                else:
                    _write(folder / exported_name(clip), frames)
    except OSError as error:
        raise VSRError(
            f"{out} cannot be written ({error.strerror or error}): "
            "free some space or choose another place."
        ) from error


def exported_name(clip: str) -> str:
    """Escape a clip name into a file name that is not hidden and cannot leave its folder."""
    name = re.sub(r"[^\w ().~-]", lambda match: urllib.parse.quote(match[0], safe=""), clip)
    return shorten("%2E" + name[1:] if name.startswith(".") else name, clip)


def _write(folder: Path, frames: Iterable[np.ndarray]) -> None:
    folder.mkdir()
    for index, frame in enumerate(frames):
        write_png(folder / f"{index:08d}.png", frame)

"""Exports a clip store as ordinary files: frames as images or videos, and priors as arrays."""

from __future__ import annotations

import csv
import re
import urllib.parse
from collections.abc import Callable, Iterable, Mapping, Sequence
from pathlib import Path
from types import MappingProxyType

import cv2
import numpy as np

from pipelines.clips import video
from pipelines.clips.side.formats import FLO_TAG
from pipelines.clips.store import Store
from pipelines.clips.video.images import write_png
from pipelines.support.disk.atomic import atomic_folder, exists, shorten
from pipelines.support.errors import VSRError, unknown
from pipelines.support.excerpt_names import video_and_frame

Frames = Iterable[np.ndarray]
VideoWriter = Callable[[Frames, Path], None]
"""Writes the video of one clip, given its frames and the path of the new file."""

SPLITS = "splits.csv"
"""The table of the split of each exported excerpt."""

_RGB = "rgb"
_UNSAFE = re.compile(r'[\x00-\x1f/\\:*?"<>|%]|^\.|=(?=[0-9A-F]{2})')


def export(
    store: Store,
    clips: Sequence[str],
    out: Path,
    as_video: bool,
    counted: Callable[[Frames], Frames] = iter,
    lossless: bool = False,
    *,
    npy: bool = False,
    writers: Mapping[str, VideoWriter] = MappingProxyType({}),
) -> None:
    """Write clips of a store as `<out>/<clip>/<frame>.png` or `<out>/<clip>.mp4`.

    Each column of a prior gets a folder `<out>/<clip>/<column>`; see `_write_array` for its files.
    Excerpts are listed with their splits in `<out>/splits.csv`. The folder `out` appears only
    when it is complete.

    Args:
        store: the store to read.
        clips: the names of the clips to export.
        out: a new folder.
        as_video: write videos instead of PNG files.
        counted: wraps the frames of each clip, e.g. to show progress.
        lossless: write videos as `<clip>.mkv` in FFV1, which keeps every pixel.
        npy: write every array as a file of NumPy, instead of in the format of its kind.
        writers: for the clips of these names, what writes the video in place of the encoder.

    Raises:
        VSRError: `out` exists or cannot be written, the store lacks a clip, a video is asked of a
            prior, or see `video.encode`.
    """
    as_video = as_video or lossless
    if as_video and npy:
        raise VSRError("--npy writes arrays, and no video: leave out --video and --lossless.")
    for clip in clips:
        if clip not in store.clips:
            raise unknown(f"clip of {store.path}", clip, store.clips)
    if as_video and clips and _RGB not in store.columns(clips[0]):
        raise VSRError(
            f"{store.path} holds {', '.join(store.columns(clips[0]))}, and no frames for a video: "
            "leave out --video and --lossless."
        )
    if exists(out):
        raise VSRError(f"{out} already exists: choose another name.")
    try:
        with atomic_folder(out, is_new=True) as folder:
            if clips and all(video_and_frame(clip)[0] != clip for clip in clips):
                _write_splits(store, clips, folder / SPLITS)
            for clip in clips:
                if not as_video:
                    _write_columns(store, clip, folder / exported_name(clip), counted, npy)
                    continue
                frames = counted(store.frames(clip))
                path = folder / f"{exported_name(clip)}.{'mkv' if lossless else 'mp4'}"
                if clip in writers:
                    writers[clip](frames, path)
                else:
                    coding = video.coding(path, codec="ffv1" if lossless else None)
                    video.encode(frames, path, store.clips[clip].attributes.fps, coding)
    except OSError as error:
        raise VSRError(
            f"{out} cannot be written ({error.strerror or error}): "
            "free some space or choose another place."
        ) from error


def exported_name(clip: str) -> str:
    """A clip's name as a file name that is not hidden and cannot leave its folder.

    A character that a file system forbids becomes `=` and its hexadecimal code, as in `a=2Fb`. So
    does `%`, which ffmpeg would take for the start of a pattern.
    """
    name = _UNSAFE.sub(lambda match: f"={ord(match[0]):02X}", clip)
    return shorten(name, clip)


def exported_names(clip: str) -> list[str]:
    """The names that a user's exported files of a clip can have. Up to 0.10, they were URL-quoted."""
    quoted = re.sub(r"[^\w ().~-]", lambda match: urllib.parse.quote(match[0], safe=""), clip)
    return [exported_name(clip), shorten(re.sub(r"^\.", "%2E", quoted), clip)]


def _write_splits(store: Store, clips: Sequence[str], path: Path) -> None:
    """Write a table of the split of each exported clip."""
    with path.open("w", encoding="utf-8", newline="") as file:
        table = csv.writer(file, lineterminator="\n")
        table.writerow(["clip", "split"])
        table.writerows([exported_name(name), store.clips[name].attributes.split] for name in clips)


def _write_columns(
    store: Store, clip: str, folder: Path, counted: Callable[[Frames], Frames], npy: bool
) -> None:
    """Write every array of a clip to a file of its own."""
    columns = store.columns(clip)
    for column in columns:
        place = folder if column == _RGB else folder / exported_name(column)
        place.mkdir(parents=True, exist_ok=True)
        arrays = store.frames(clip, column)
        # The progress counts each clip once.
        for index, array in enumerate(counted(arrays) if column == columns[-1] else arrays):
            stem = place / f"{index:08d}"
            if npy:
                np.save(stem, array)
            else:
                _write_array(stem, column, array)


def _write_array(stem: Path, column: str, array: np.ndarray) -> None:
    """Write one array of a frame without loss, in the usual format of its kind.

    - Frames and albedo, (H, W, 3) uint8, become `<stem>.png`.
    - Flow, (H, W, 2), becomes `<stem>.flo`.
    - Masks, (K, H, W) bool, may overlap. So each becomes a grey image `<stem>/<k>.png`, with 255
      inside it. Occlusion, (H, W) bool, becomes one such image.
    - All else, such as depth or a user's own prior, becomes `<stem>.npy`.
    """
    if column in (_RGB, "albedo"):
        write_png(stem.with_suffix(".png"), array)
    elif column in ("flow_forward", "flow_backward"):
        height, width, _ = array.shape
        header = FLO_TAG + np.array([width, height], "<i4").tobytes()
        stem.with_suffix(".flo").write_bytes(header + array.astype("<f4").tobytes())
    elif column == "masks":
        stem.mkdir()
        for index, mask in enumerate(array):
            _write_mask(stem / f"{index:02d}.png", mask)
    elif column in ("occlusion_forward", "occlusion_backward"):
        _write_mask(stem.with_suffix(".png"), array)
    else:
        np.save(stem, array)


def _write_mask(path: Path, mask: np.ndarray) -> None:
    _, data = cv2.imencode(".png", mask.astype(np.uint8) * 255)
    path.write_bytes(data.tobytes())

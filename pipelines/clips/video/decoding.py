"""Decodes video files to RGB frames."""

from __future__ import annotations

import itertools
import shlex
from collections.abc import Generator, Iterator
from dataclasses import replace
from fractions import Fraction
from pathlib import Path

import av
import numpy as np
from av.filter import Graph

from pipelines.clips.transparency import Alpha
from pipelines.clips.video.fields import Fields
from pipelines.clips.video.frames import SCALE_MATRICES, SWSCALE, raw_format
from pipelines.clips.video.probing import HD, VideoInfo, probe
from pipelines.clips.video.process import damaged
from pipelines.clips.video.reader import VideoReader, rotated
from pipelines.support.errors import VSRError, unknown

_CENTRED = frozenset({"flv", "h261", "h263", "mjpeg", "mpeg1video", "theora", "vp3"})
"""Codecs whose chroma samples lie in the middle of the pixels that share them; those of all others lie above the left ones."""

GIVEN_MATRICES = {"bt601": "smpte170m", "bt709": "bt709", "bt2020": "bt2020nc"}
GIVEN_RANGES = {"limited": "tv", "full": "pc"}
"""ffmpeg's names of the colour matrices and ranges that users can give."""

READABLE = frozenset(
    {".3g2", ".3gp", ".asf", ".avi", ".divx", ".dv", ".f4v", ".flv", ".gif", ".m2t", ".m2ts", ".m2v", ".m4v",
     ".mjpeg", ".mjpg", ".mkv", ".mov", ".mp4", ".mpe", ".mpeg", ".mpg", ".mts", ".mxf", ".nut", ".ogm", ".ogv",
     ".rm", ".rmvb", ".ts", ".vob", ".webm", ".wmv", ".y4m", ".yuv"}
)  # fmt: skip
"""Suffixes of the files that count as videos."""


def decode(
    path: Path,
    info: VideoInfo | None = None,
    *,
    deep: bool = False,
    alpha: Alpha = "refuse",
    kept: range | None = None,
    fields: Fields | None = None,
) -> Generator[np.ndarray, None, None]:
    """Yield all frames of a video: (H, W, 3) RGB, or (H, W, 4) RGBA to "keep" alpha.

    Frames are uint8, or uint16 of full scale if the file has more than 8 bits. Each is yielded once, whatever its time stamp, and
    rotated as the file says. Dropped frames of AVI repeat the frame before.

    Args:
        path: the file.
        info: the result of `probe`, if known.
        deep: accept more than 8 bits per channel.
        alpha: how to read transparency.
        kept: the consecutive frames to yield; None for all.
        fields: how to make progressive frames of these.

    Raises:
        VSRError: see `probe` and `check_pixels`. Damage is reported when decoding reaches it.
    """
    info = info or probe(path)
    check_pixels(path, info, deep=deep, alpha=alpha)
    with VideoReader(path, info.raw) as file:
        siting = "center" if info.codec in _CENTRED else "left"
        to_rgb = _RgbConverter(
            matrix_of(info), siting, raw_format(info.depth > 8, alpha == "keep"), info.range
        )
        frames = _displayed(file, info, kept)
        for frame in fields.undone(frames) if fields else frames:
            yield rotated(to_rgb(frame), file.rotation)


def lumas(path: Path, info: VideoInfo, kept: range | None = None) -> Iterator[np.ndarray]:
    """Yield the luma of the frames as they are stored, without rotation: (H, W) uint8. See `decode` for the arguments."""
    with VideoReader(path, info.raw) as file:
        for frame in _displayed(file, info, kept):
            yield frame.to_ndarray(format="gray")


def _displayed(file: VideoReader, info: VideoInfo, kept: range | None) -> Iterator[av.VideoFrame]:
    """The frames `kept` of those that are displayed."""

    def repeated() -> Iterator[av.VideoFrame]:
        count = 0
        for count, frame in enumerate(file.frames(), start=1):
            yield from [frame] * (1 if info.repeats is None else int(info.repeats[count - 1]))
        expected = info.frames if info.repeats is None else len(info.repeats)
        if count != expected:
            raise damaged(file.path, f"it has {expected} frames, of which {count} can be decoded")

    return repeated() if kept is None else itertools.islice(repeated(), kept.start, kept.stop)


def matrix_of(info: VideoInfo) -> str:
    """The colour matrix for decoding a file: its own tag, or the one that players assume for its size."""
    if info.rgb:
        return "bt709"
    height, width = info.coded
    return info.matrix or ("bt709" if height >= HD or width >= 1280 else "smpte170m")


def with_colours(info: VideoInfo, matrix: str | None, levels: str | None) -> VideoInfo:
    """A video with the matrix and the range that the user gives, names of `GIVEN_MATRICES` and `GIVEN_RANGES`, where it has no tags.

    Raises:
        VSRError: a name is unknown.
    """
    for option, name, known in (
        ("--matrix", matrix, GIVEN_MATRICES),
        ("--range", levels, GIVEN_RANGES),
    ):
        if name is not None and name not in known:
            raise unknown(option, name, known)
    if info.rgb:
        return info
    return replace(
        info,
        matrix=info.matrix or GIVEN_MATRICES.get(matrix or ""),
        range=info.range or GIVEN_RANGES.get(levels or ""),
    )


def colour_notes(info: VideoInfo, matrix: str | None, levels: str | None) -> list[str]:
    """What was guessed of a video's colours, and where its tags contradict the user; see `with_colours`."""
    if info.rgb or info.grey:
        return []
    notes = []
    used = SCALE_MATRICES.get(matrix_of(info), matrix_of(info))
    if info.matrix is None:
        notes.append(
            f"it has no tag of its colour matrix, and is read as {used}, by its size (set it with --matrix)"
        )
    elif matrix and matrix != used:
        notes.append(f"it is tagged as {used}, which --matrix does not change")
    if info.range is None:
        notes.append("it has no tag of its range, and is read as limited (set it with --range)")
    elif levels and GIVEN_RANGES[levels] != info.range:
        notes.append("it is tagged with the other range, which --range does not change")
    return notes


def check_pixels(path: Path, info: VideoInfo, *, deep: bool, alpha: Alpha) -> None:
    """Check that frames can hold the pixels of a video.

    Raises:
        VSRError: it has transparency or more than 8 bits, which the caller did not ask for; the message gives the command that
            converts it. Or its colours are YCgCo, which ffmpeg's filter `scale` cannot convert.
    """
    if info.matrix == "ycgco" and not info.rgb:
        raise VSRError(
            f"{path} has colours in YCgCo, which are not supported: encode it again with another colour matrix."
        )
    if info.alpha and alpha == "refuse":
        raise VSRError(
            f"{path} has transparency ({info.pixels}), frames are opaque RGB: drop it, e.g. with "
            f"`{_conversion(path, 'format=yuv420p', 'opaque')}`, or let `vsr restore` drop it (--no-alpha) or restore it (--alpha)."
        )
    if info.depth > 8 and not deep:
        raise VSRError(
            f"{path} has {info.depth} bits per colour ({info.pixels}), frames have 8: convert it, e.g. "
            f"`{_conversion(path, 'format=yuv420p', '8bit')}`."
        )


def _conversion(path: Path, filters: str, suffix: str) -> str:
    """The ffmpeg command that applies filters to a video."""
    source, target = (shlex.quote(name) for name in (path.name, f"{path.stem}_{suffix}.mkv"))
    return f"ffmpeg -i {source} -vf {filters} -crf 12 -c:a copy {target}"


class _RgbConverter:
    """Converts decoded frames to full-range RGB with an ffmpeg filter graph, which is rebuilt if the kind of frames changes."""

    def __init__(self, matrix: str, siting: str, pixels: str, levels: str | None) -> None:
        self._matrix, self._siting, self._pixels, self._levels = matrix, siting, pixels, levels
        self._kind: tuple[object, ...] = ()

    def __call__(self, frame: av.VideoFrame) -> np.ndarray:
        kind = (frame.width, frame.height, frame.format.name, frame.colorspace, frame.color_range)
        if kind != self._kind:
            self._kind, self._graph = kind, self._build(frame)
        self._graph.push(frame)
        return np.asarray(self._graph.pull().to_ndarray())

    def _build(self, frame: av.VideoFrame) -> Graph:
        graph = Graph()
        graph.threads = 1
        source = graph.add_buffer(
            width=frame.width,
            height=frame.height,
            format=frame.format,
            time_base=frame.time_base or Fraction(1, 1000),
        )
        matrix = SCALE_MATRICES.get(self._matrix, self._matrix)
        coded = {} if frame.format.is_rgb else {"in_color_matrix": matrix}
        if (
            coded and self._levels and not frame.color_range
        ):  # the file has no tag, and the user has given one
            coded["in_range"] = self._levels
        options = {**coded, "in_chroma_loc": self._siting, "out_range": "pc", "flags": SWSCALE}
        last = source
        for name, given in (
            ("scale", options),
            ("format", {"pix_fmts": self._pixels}),
            ("buffersink", {}),
        ):
            node = graph.add(name, **given)
            last.link_to(node)
            last = node
        graph.configure()
        return graph

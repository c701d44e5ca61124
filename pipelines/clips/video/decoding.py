"""Decodes video files to RGB frames."""

from __future__ import annotations

import itertools
import math
import shlex
from collections.abc import Callable, Generator, Iterator
from dataclasses import replace
from fractions import Fraction
from pathlib import Path

import av
import cv2
import ffmpeg
import numpy as np
from av.filter import Graph
from av.video.reformatter import VideoReformatter

from pipelines.clips.video.colour_tags import RARE_MATRICES, UNREADABLE_MATRICES, USUAL_MATRICES
from pipelines.clips.video.fields import Fields, can_be_judged, detect, planes_of
from pipelines.clips.video.frames import SCALE_MATRICES, SWSCALE, raw_format, raw_input
from pipelines.clips.video.probing import HD, VideoInfo, probe
from pipelines.clips.video.process import SINGLE_THREAD, Converter, arguments_of, damaged
from pipelines.clips.video.reader import VideoReader, rotated
from pipelines.clips.video.transparency import Alpha
from pipelines.support.errors import VSRError, unknown

_CENTRED = frozenset({"flv", "h261", "h263", "mjpeg", "mpeg1video", "theora", "vp3"})
"""Codecs whose chroma samples are centred between pixels, if no tag says otherwise."""

_BY_PLANES = frozenset({"yuv420p", "yuv422p", "yuv444p", "yuvj420p", "yuvj422p", "yuvj444p"})
_MIN_ROWS = 32
"""ffmpeg converts these formats to planes of RGB five times as fast as to packed pixels.

The bytes are the same, except in frames of so few rows that it shortens its filter.
"""

GIVEN_MATRICES = {"bt601": "smpte170m", "bt709": "bt709", "bt2020": "bt2020nc"}
GIVEN_RANGES = {"limited": "tv", "full": "pc"}
"""ffmpeg's names of the colour matrices and ranges that users can give."""

UNCOMMON = frozenset(
    {".264", ".265", ".3gpp", ".dav", ".h264", ".h265", ".hevc", ".ivf", ".m1v", ".mj2", ".mod",
     ".mpv", ".obu", ".qt", ".tod", ".vro", ".wtv"}
)  # fmt: skip
"""Suffixes of bare streams and of recorders' own formats, which are often kept beside a copy."""

READABLE = UNCOMMON | frozenset(
    {".3g2", ".3gp", ".asf", ".avi", ".divx", ".dv", ".f4v", ".flv", ".gif", ".m2t", ".m2ts",
     ".m2v", ".m4v", ".mjpeg", ".mjpg", ".mkv", ".mov", ".mp4", ".mpe", ".mpeg", ".mpg", ".mts",
     ".mxf", ".nut", ".ogm", ".ogv", ".rm", ".rmvb", ".ts", ".vob", ".webm", ".wmv", ".y4m", ".yuv"}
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
) -> Generator[np.ndarray]:
    """Yield all frames of a video: (H, W, 3) RGB, or (H, W, 4) RGBA if `alpha` is "keep".

    Frames are uint8, or uint16 of full scale if the file has more than 8 bits. Each is yielded
    once, whatever its time stamp, and rotated as the file says. A dropped frame of an AVI repeats
    the previous one.

    Args:
        path: the file.
        info: the result of `probe`, if known.
        deep: accept more than 8 bits per channel.
        alpha: how to read transparency.
        kept: the consecutive frames to yield; None for all.
        fields: how to deinterlace those frames; None to leave them as they are.

    Raises:
        VSRError: see `probe` and `check_pixels`. Damage is reported when decoding reaches it.
    """
    info = info or probe(path)
    check_pixels(path, info, deep=deep, alpha=alpha)
    with VideoReader(path, info.raw) as file:
        to_rgb = rgb_converter(info, alpha == "keep")
        frames = _displayed_frames(file, info, kept)
        for frame in fields.undone(frames) if fields else frames:
            yield rotated(to_rgb(frame), file.rotation)


def rgb_converter(info: VideoInfo, alpha: bool = False) -> Callable[[av.VideoFrame], np.ndarray]:
    """Return the function with which `decode` converts a video's frames, before it rotates them."""
    if info.matrix in RARE_MATRICES.values() and not (info.rgb or info.grey):
        return _RareMatrixConverter(info, alpha)
    pixels = raw_format(info.depth > 8, alpha)
    return _RgbConverter(matrix_of(info), siting_of(info), pixels, info.range)


def siting_of(info: VideoInfo) -> str:
    """The position of a video's chroma samples: its tag, or else what is usual for its codec."""
    return info.siting or usual_siting(info.codec)


def usual_siting(codec: str) -> str:
    """The position of the chroma samples in an untagged video of a codec."""
    return "center" if codec in _CENTRED else "left"


def lumas(path: Path, info: VideoInfo, kept: range | None = None) -> Iterator[np.ndarray]:
    """Yield the stored, unrotated luma of each frame, (H, W) uint8. Arguments as in `decode`."""
    with VideoReader(path, info.raw) as file:
        reformatter = VideoReformatter()  # a frame's own would prepare ffmpeg's scaler every time
        for frame in _displayed_frames(file, info, kept):
            yield reformatter.reformat(frame, format="gray").to_ndarray()


def fields_of(path: Path, info: VideoInfo, kept: range | None = None) -> Fields | None:
    """Detect how a video is interlaced; None if it is progressive. Arguments as in `decode`."""
    count = info.frames if kept is None else len(kept)
    if not can_be_judged(count, (info.height, info.width), info.interlaced):
        return None
    return detect(lumas(path, info, kept), info.interlaced)


def _displayed_frames(
    file: VideoReader, info: VideoInfo, kept: range | None
) -> Iterator[av.VideoFrame]:
    """Yield the displayed frames with the indices `kept`; repeats fill in for dropped frames."""

    def repeated() -> Iterator[av.VideoFrame]:
        count = 0
        for count, frame in enumerate(file.frames(), start=1):
            yield from [frame] * (1 if info.repeats is None else int(info.repeats[count - 1]))
        expected = info.frames if info.repeats is None else len(info.repeats)
        if count != expected:
            raise damaged(file.path, f"it has {expected} frames, of which {count} can be decoded")

    return repeated() if kept is None else itertools.islice(repeated(), kept.start, kept.stop)


def matrix_of(info: VideoInfo) -> str:
    """The colour matrix to read and remake a file with: its tag, or what players assume by its size.

    A file with a rare matrix is read by that, and remade with the usual one for its primaries.
    """
    if info.rgb:
        return "bt709"
    if info.matrix and info.matrix not in USUAL_MATRICES.values():
        return "bt2020nc" if info.primaries == "bt2020" else "bt709"
    height, width = info.coded
    return info.matrix or ("bt709" if height >= HD or width >= 1280 else "smpte170m")


def with_colours(info: VideoInfo, matrix: str | None, levels: str | None) -> VideoInfo:
    """Fill in a video's missing colour matrix and range from --matrix and --range.

    `matrix` is a key of `GIVEN_MATRICES`, and `levels` one of `GIVEN_RANGES`. Tags in the file take
    precedence, and RGB videos are unchanged.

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
    """Notes on a video's guessed colour matrix and range, and on tags that overrule the user.

    The arguments are those of `with_colours`.
    """
    if info.rgb or info.grey:
        return []
    notes = []
    used = SCALE_MATRICES.get(matrix_of(info), matrix_of(info))
    if info.matrix is None:
        notes.append(
            f"it has no tag of its colour matrix, and is read as {used}, by its size (set it with "
            "--matrix)"
        )
    elif matrix and matrix != (tagged := SCALE_MATRICES.get(info.matrix, info.matrix)):
        notes.append(f"it is tagged as {tagged}, which --matrix does not change")
    if info.range is None:
        notes.append("it has no tag of its range, and is read as limited (set it with --range)")
    elif levels and GIVEN_RANGES[levels] != info.range:
        notes.append("it is tagged with the other range, which --range does not change")
    return notes


def check_pixels(path: Path, info: VideoInfo, *, deep: bool, alpha: Alpha) -> None:
    """Check that a video's bit depth, transparency and colour matrix can be decoded as asked.

    Raises:
        VSRError: it has transparency or more than 8 bits, which the caller did not ask for; the
            message gives a command that converts it. Or ffmpeg cannot convert its colour matrix.
    """
    if info.matrix in UNREADABLE_MATRICES.values() and not (info.rgb or info.grey):
        raise VSRError(
            f"{path} has the colour matrix {info.matrix}, which ffmpeg cannot convert: export it "
            "again with another one."
        )
    if info.alpha and alpha == "refuse":
        raise VSRError(
            f"{path} has transparency ({info.pixels}), frames are opaque RGB: drop it, e.g. with "
            f"`{conversion(path, 'format=yuv420p', 'opaque')}`, or let `vsr restore` drop it "
            "(--no-alpha) or restore it (--alpha)."
        )
    if info.depth > 8 and not deep:
        raise VSRError(
            f"{path} has {info.depth} bits per colour ({info.pixels}), frames have 8: convert it, "
            f"e.g. `{conversion(path, 'format=yuv420p', '8bit')}`."
        )


def conversion(path: Path, filters: str, suffix: str) -> str:
    """An ffmpeg command to suggest to the user, which writes a filtered copy of a video."""
    source, target = (shlex.quote(name) for name in (path.name, f"{path.stem}_{suffix}.mkv"))
    return f"ffmpeg -i {source} -vf {filters} -crf 12 -c:a copy {target}"


class _RgbConverter:
    """Converts decoded frames to full-range RGB with an ffmpeg filter graph.

    The graph is rebuilt when the size, pixel format or colour tags of the frames change.
    """

    def __init__(self, matrix: str, siting: str, pixels: str, levels: str | None) -> None:
        self._matrix, self._siting, self._pixels, self._levels = matrix, siting, pixels, levels
        self._kind: tuple[object, ...] = ()

    def __call__(self, frame: av.VideoFrame) -> np.ndarray:
        kind = (frame.width, frame.height, frame.format.name, frame.colorspace, frame.color_range)
        if kind != self._kind:
            self._kind, self._graph = kind, self._build(frame)
        self._graph.push(frame)
        converted = self._graph.vpull()
        if converted.format.name == self._pixels:
            return np.asarray(converted.to_ndarray())
        green, blue, red = planes_of(converted)
        return np.asarray(cv2.merge([red, green, blue]))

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
        yuv_options = {} if frame.format.is_rgb else {"in_color_matrix": matrix}
        # The file has no range tag, and the user has given one.
        if yuv_options and self._levels and not frame.color_range:
            yuv_options["in_range"] = self._levels
        options = {
            **yuv_options,
            "in_chroma_loc": self._siting,
            "out_range": "pc",
            "flags": SWSCALE,
        }
        by_planes = frame.format.name in _BY_PLANES and frame.height >= _MIN_ROWS
        pixels = "gbrp" if by_planes and self._pixels == "rgb24" else self._pixels
        last = source
        for name, arguments in (
            ("scale", options),
            ("format", {"pix_fmts": pixels}),
            ("buffersink", {}),
        ):
            node = graph.add(name, **arguments)
            last.link_to(node)
            last = node
        graph.configure()
        return graph


class _RareMatrixConverter:
    """Converts decoded frames with one of the `RARE_MATRICES` to full-range RGB.

    That takes the filter `zscale`, which the ffmpeg program has and PyAV lacks.
    """

    def __init__(self, info: VideoInfo, alpha: bool) -> None:
        self._info, self._alpha = info, alpha
        self._dtype = np.dtype(np.uint16 if info.depth > 8 else np.uint8)
        self._kind: tuple[object, ...] = ()

    def __call__(self, frame: av.VideoFrame) -> np.ndarray:
        shape = frame.height, frame.width, 4 if self._alpha else 3
        kind = shape, frame.format.name
        if kind != self._kind:
            size = math.prod(shape) * self._dtype.itemsize
            what = f"converting from {self._info.matrix}"
            self._kind, self._convert = kind, Converter(self._arguments(frame), size, what)
        # This encoder packs the planes without the padding of their lines.
        packer = av.CodecContext.create("rawvideo", "w")
        packer.width, packer.height, packer.pix_fmt = frame.width, frame.height, frame.format.name
        (packet,) = packer.encode(frame)
        return np.frombuffer(self._convert(bytes(packet)), self._dtype).reshape(shape)

    def _arguments(self, frame: av.VideoFrame) -> list[str]:
        info = self._info
        layout = raw_input(frame.height, frame.width, 25, frame.format.name)
        # The primaries and the transfer function stay, but some matrices are defined by them.
        primaries = info.primaries if info.matrix != "ictcp" else None
        transfer = "bt709"
        if info.matrix == "ictcp":
            transfer = "arib-std-b67" if info.transfer == "arib-std-b67" else "smpte2084"
        stream = ffmpeg.input("pipe:", **layout, **SINGLE_THREAD).filter(
            "setparams",
            colorspace=info.matrix,
            color_primaries=primaries or "bt2020",
            color_trc=transfer,
            range=info.range or "tv",
            chroma_location=siting_of(info),
        )
        stream = stream.filter("zscale", matrix="gbr", range="full", filter="bicubic")
        planes = ("gbrap" if self._alpha else "gbrp") + ("16le" if info.depth > 8 else "")
        output = ffmpeg.output(
            stream.filter("format", planes),
            "pipe:",
            format="rawvideo",
            pix_fmt=raw_format(info.depth > 8, self._alpha),
            fps_mode="passthrough",
            **SINGLE_THREAD,
        )
        return arguments_of(output)

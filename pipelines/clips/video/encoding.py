"""Encodes frames to video files."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterable
from dataclasses import dataclass, replace
from fractions import Fraction
from pathlib import Path
from typing import Any

import ffmpeg
import numpy as np

from pipelines.clips.video.decoding import matrix_of
from pipelines.clips.video.frames import (
    SCALE_MATRICES,
    SWSCALE,
    check_size,
    checked_frames,
    raw_format,
    raw_input,
)
from pipelines.clips.video.probing import HdrMetadata, VideoInfo
from pipelines.clips.video.process import Sink, arguments_of, check_encoder, start_feeding, url
from pipelines.support.disk import atomic
from pipelines.support.errors import VSRError, unknown


@dataclass(frozen=True)
class Codec:
    """A codec that restored videos can be written in.

    Attributes:
        title: its display name, such as "H.264".
        encoder, options: ffmpeg's encoder and its options.
        pixels: the pixel formats for 8 and for more bits.
        suffixes: the file suffixes of the containers that can hold it.
        crf: the default and the maximum constant rate factor; None if the codec has none.
        alpha: the pixel formats with alpha, for 8 and for more bits; None if the codec has none.
    """

    title: str
    encoder: str
    options: dict[str, object]
    pixels: tuple[str, str]
    suffixes: frozenset[str]
    crf: tuple[int, int] | None = None
    alpha: tuple[str, str] | None = None


_MP4 = frozenset({".mp4", ".m4v", ".mov", ".mkv"})
_YUV420 = ("yuv420p", "yuv420p10le")

_X264 = {"preset": "faster", "refs": 1, "partitions": "i8x8", "subq": 2, "trellis": 0, "threads": 4}
"""x264 options that halve the work of the preset.

At so low a rate factor, they hardly change size or quality (benchmarks/README.md).
"""

CODECS: dict[str, Codec] = {
    "h264": Codec("H.264", "libx264", _X264, _YUV420, _MP4, (12, 51)),
    "hevc": Codec(
        "HEVC",
        "libx265",
        {"preset": "medium", "x265-params": "log-level=none:pools=none:frame-threads=1"},
        _YUV420,
        _MP4,
        (14, 51),
    ),
    "av1": Codec(
        "AV1",
        "libsvtav1",
        {"preset": 6, "svtav1-params": "lp=1"},
        _YUV420,
        frozenset({".mp4", ".mkv"}),
        (18, 63),
    ),
    "ffv1": Codec(
        "FFV1",
        "ffv1",
        {"level": 3, "g": 1, "slicecrc": 1},
        ("bgr0", "gbrp16le"),
        frozenset({".mkv"}),
        alpha=("bgra", "gbrap16le"),
    ),
    "prores": Codec(
        "ProRes",
        "prores_ks",
        {"profile:v": 3, "vendor": "apl0"},
        ("yuv422p10le", "yuv422p10le"),
        frozenset({".mov", ".mkv"}),
        alpha=("yuva444p10le", "yuva444p10le"),
    ),
}
"""The output codecs by their --codec name. `ffv1` is lossless, in RGB.

The number of threads is fixed: the encoded bytes depend on it, and must not depend on the machine.
"""

_PRORES_4444 = 4
"""The profile of ProRes that has alpha."""


def _in_units(per: int) -> Callable[[Fraction], str]:
    return lambda value: str(round(value * per))


def _decimal(value: Fraction) -> str:
    return f"{float(value):.5f}"


HDR = {
    "h264": ("x264-params", "mastering-display", "cll", _in_units(50000), _in_units(10000)),
    "hevc": ("x265-params", "master-display", "max-cll", _in_units(50000), _in_units(10000)),
    "av1": ("svtav1-params", "mastering-display", "content-light", _decimal, _decimal),
}
"""How each encoder takes HDR metadata.

The entries are its ffmpeg option, its keys for the mastering display and the content light level,
and the functions that format coordinates and luminances.
"""

MUXERS = {".mp4": "mp4", ".m4v": "mp4", ".mov": "mov", ".mkv": "matroska"}
"""ffmpeg's muxer by suffix. Its default for .m4v holds neither HEVC nor most audio codecs."""

WRITABLE = frozenset(MUXERS)
"""Suffixes of the containers that can be written."""


@dataclass(frozen=True)
class Coding:
    """The settings for encoding a video: codec, constant rate factor and colours.

    `codec` is a key of `CODECS`, and the colour tags have ffmpeg's names. `deep` frames have 16
    bits, and frames with `alpha` are RGBA. Pixels are converted by `matrix` and `range`. Tags that
    are None are left unspecified in the file.
    """

    codec: str = "h264"
    crf: int | None = 12
    deep: bool = False
    matrix: str = "bt709"
    primaries: str | None = "bt709"
    transfer: str | None = "bt709"
    range: str | None = "tv"
    hdr: HdrMetadata = HdrMetadata()
    aspect: Fraction = Fraction(1)
    alpha: bool = False

    @property
    def title(self) -> str:
        """The codec's display name, such as H.264."""
        return CODECS[self.codec].title

    @property
    def pixels(self) -> str:
        """ffmpeg's name of the pixel format."""
        codec = CODECS[self.codec]
        return ((codec.alpha if self.alpha else None) or codec.pixels)[self.deep]

    @property
    def depth(self) -> int:
        """Bits per channel in the encoded video."""
        if "16le" in self.pixels:
            return 16
        return 10 if "10le" in self.pixels else 8

    def check_size(self, size: tuple[int, int], what: str) -> None:
        """Check that frames of this (height, width) fit the codec's chroma subsampling.

        Raises:
            VSRError: a subsampled side is odd. The message begins with `what`.
        """
        advice = (
            "write a .mkv with --codec ffv1 (`vsr restore`) or, from frames, a folder of PNG frames"
        )
        check_size(size, self.pixels, what, advice)


UNTAGGED = Coding()
"""The default encoding of frames without colour tags.

It is H.264 4:2:0 at CRF 12 in BT.709, which every player supports.
"""


def coding(
    target: Path,
    info: VideoInfo | None = None,
    codec: str | None = None,
    crf: int | None = None,
    *,
    deep: bool = False,
    alpha: bool = False,
) -> Coding:
    """Choose the encoding settings of a video from its source's colours and the options.

    Args:
        target: the file, whose suffix selects the container.
        info: the probed source video; None if the source is a folder of frames.
        codec: a name of `CODECS`; by default H.264, or HEVC for more than 8 bits, since players
            decode 10-bit HEVC.
        crf: constant rate factor, for codecs that have one.
        deep: whether frames have 16 bits; videos of more than 8 bits always do.
        alpha: whether frames are RGBA.

    Raises:
        VSRError: the codec is unknown, or does not support the container, `crf` or alpha.
    """
    deep = deep or (info is not None and info.depth > 8)
    name = codec or ("hevc" if deep else "h264")
    if name not in CODECS:
        raise unknown("codec", name, CODECS)
    spec = CODECS[name]
    suffix = target.suffix.lower()
    if suffix not in WRITABLE:
        raise VSRError(
            f"{target} cannot be written: name it with one of {', '.join(sorted(WRITABLE))}."
        )
    if alpha and not spec.alpha:
        raise VSRError(
            f"{target.name} would lose its transparency in {spec.title}: give --codec prores for a "
            ".mov, --codec ffv1 for a .mkv, or --no-alpha."
        )
    if suffix not in spec.suffixes:
        raise VSRError(
            f"{target} cannot hold {name}: name it with one of {', '.join(sorted(spec.suffixes))}, "
            "or choose another --codec."
        )
    if crf is not None and (spec.crf is None or not 0 <= crf <= spec.crf[1]):
        crf_range = "none" if spec.crf is None else f"0 to {spec.crf[1]}"
        raise VSRError(f"--crf is {crf}, and {name} has {crf_range}: leave it out or give another.")
    default_crf = spec.crf[0] if spec.crf else None
    factor = default_crf if crf is None else crf
    check_encoder(spec.encoder)
    if info is None:
        untagged = replace(UNTAGGED, codec=name, crf=factor, deep=deep, alpha=alpha)
        return replace(untagged, matrix="gbr", range="pc") if name == "ffv1" else untagged
    matrix = matrix_of(info) if name != "ffv1" else "gbr"
    levels = "tv" if info.rgb or name == "prores" else info.range
    if name == "ffv1":
        levels = "pc"
    return Coding(
        name, factor, deep, matrix, info.primaries, info.transfer, levels, info.hdr, alpha=alpha
    )


def encode(
    frames: Iterable[np.ndarray], path: Path, fps: Fraction | float, how: Coding = UNTAGGED
) -> None:
    """Write frames as a video without audio. The file appears only when it is complete.

    The same frames give the same bytes.

    Args:
        frames: (H, W, 3) RGB, or (H, W, 4) RGBA if `how` has alpha; uint8, or uint16 of full scale
            if `how` is deep. All must have the same size, with even sides if chroma is subsampled.
        path: the file; its suffix selects the container, and an existing file is replaced.
        fps: frames per second.
        how: the encoding settings, see `coding`.

    Raises:
        VSRError: there are no frames, their sizes differ or are odd, the container is unknown, the
            encoder is missing, or the disk is full.
    """
    check_encoder(CODECS[how.codec].encoder)
    if path.suffix.lower() not in CODECS[how.codec].suffixes:
        raise VSRError(
            f"{path} cannot be written: name it with one of {', '.join(sorted(WRITABLE))}, or give "
            "a folder for PNG frames."
        )
    if path.is_dir():
        raise VSRError(f"{path} is a folder: choose another name for the video.")
    path.parent.mkdir(parents=True, exist_ok=True)
    partial = path.with_name(f".{path.stem}.{os.getpid()}.partial{path.suffix}")
    try:
        start_encoding(frames, partial, fps, how, path.name)[1].finish()
        atomic.replace(partial, path)
    finally:
        partial.unlink(missing_ok=True)


def start_encoding(
    frames: Iterable[np.ndarray],
    path: Path,
    fps: Fraction | float,
    how: Coding,
    title: str,
    **more: Any,
) -> tuple[int, Sink]:
    """Feed all frames to an encoder that writes `path`, without waiting for it to finish.

    Unlike `encode`, it leaves a partial file at `path` on failure.

    Args:
        frames, path, fps, how: see `encode`.
        title: the file's name in errors.
        more: further options of the encoder.

    Returns:
        The number of frames, and the encoder, which has received them all: call its `finish`.
    """
    codec = CODECS[how.codec]
    subject = f"{title} ({codec.title})"
    checked, (height, width) = checked_frames(frames, subject)
    how.check_size((height, width), subject)
    stream = ffmpeg.input("pipe:", **raw_input(height, width, fps, raw_format(how.deep, how.alpha)))
    levels = how.range or "tv"
    if how.matrix != "gbr":
        matrix = SCALE_MATRICES.get(how.matrix, how.matrix)
        siting = "left"  # as players assume
        stream = stream.filter(
            "scale", out_color_matrix=matrix, out_range=levels, out_chroma_loc=siting, flags=SWSCALE
        )
    stream = stream.filter("format", how.pixels)
    tags = {
        "range": how.range,
        "colorspace": how.matrix,
        "color_primaries": how.primaries,
        "color_trc": how.transfer,
    }
    stream = stream.filter("setparams", **{key: value or "unknown" for key, value in tags.items()})
    if how.aspect != 1:
        # By default, setsar rounds to a fraction with terms of up to 100.
        stream = stream.filter("setsar", str(how.aspect), max=65535)
    options = {
        "c:v": codec.encoder,
        "threads": 1,
        **codec.options,
        **more,
        "fps_mode": "passthrough",
    }
    if how.alpha and how.codec == "prores":
        options["profile:v"] = _PRORES_4444
    if how.crf is not None:
        options["crf"] = how.crf
    options |= {
        "format": MUXERS[path.suffix.lower()],
        "flags:v": "+bitexact",
        "fflags": "+bitexact",
    }
    if path.suffix.lower() in {".mp4", ".m4v", ".mov"}:
        options["movflags"] = "+faststart"
    if hdr := _hdr_option(how):
        key, value = hdr
        options[key] = ":".join(part for part in (options.get(key), value) if part)
    return start_feeding(
        arguments_of(ffmpeg.output(stream, url(path), **options)),
        checked,
        str(path.with_name(title)),
    )


def _hdr_option(how: Coding) -> tuple[str, str] | None:
    """The encoder's (option, value) for HDR metadata.

    None if there is no such metadata, or the codec cannot store it.
    """
    display, content = how.hdr.display, how.hdr.content
    if how.codec not in HDR or (display is None and content is None):
        return None
    option, display_key, content_key, coordinate, luminance = HDR[how.codec]
    settings = []
    if display is not None:
        red, green, blue, white = (
            tuple(coordinate(value) for value in display[i : i + 2]) for i in (0, 2, 4, 6)
        )
        points = "".join(
            f"{name}({x},{y})"
            for name, (x, y) in (("G", green), ("B", blue), ("R", red), ("WP", white))
        )
        settings.append(f"{display_key}={points}L({luminance(display[9])},{luminance(display[8])})")
    if content is not None:
        settings.append(f"{content_key}={content[0]},{content[1]}")
    return option, ":".join(settings)

"""Compression as a degradation: a clip is encoded and decoded again."""

from __future__ import annotations

import contextlib
import re
import shutil
import tempfile
from collections.abc import Iterable, Iterator, Mapping
from fractions import Fraction
from pathlib import Path
from typing import NamedTuple

import ffmpeg
import numpy as np
from ffmpeg.nodes import FilterableStream

from pipelines.clips.video.frames import (
    SWSCALE,
    PixelFormat,
    check_size,
    checked_frames,
    ppm_arguments,
    rational,
    raw_input,
    read_ppm,
)
from pipelines.clips.video.process import (
    Encoder,
    arguments_of,
    check_encoder,
    feed,
    find_binary,
    version,
)
from pipelines.clips.video.reader import packet_sizes
from pipelines.support.errors import VSRError


class _Format(NamedTuple):
    """How to run an encoder.

    It has ffmpeg's muxer and demuxer, its names of the settings `crf` and `preset`, and options
    that make the bytes repeatable.
    """

    muxer: str
    demuxer: str
    crf: str | None
    preset: str | None
    options: Mapping[str, object]


# These transforms give the same bits on every processor. The bit rate tolerance `bt`, in bits, is
# that of PyAV's streams, which encoded published training sets; ffmpeg's default is too wide to
# meet a low rate.
_MPEG = {"dct": "int", "idct": "simple", "bt": 128000}
# x265 has threads of its own, and its `info` names the processor.
_X265 = {"x265-params": "pools=none:frame-threads=1:info=0:log-level=error"}
_FORMATS: Mapping[Encoder, _Format] = {
    "libx264": _Format("h264", "h264", "crf", "preset", {}),
    "libx265": _Format("hevc", "hevc", "crf", "preset", _X265),
    "libvpx-vp9": _Format("ivf", "ivf", "crf", "cpu-used", {}),
    "libaom-av1": _Format("ivf", "ivf", "crf", "cpu-used", {}),
    "mpeg2video": _Format("mpeg2video", "mpegvideo", "q:v", None, _MPEG | {"qmin": 1}),
    "mpeg4": _Format("m4v", "m4v", None, None, _MPEG),
}

_MPEG2_RATE = Fraction(25)
"""MPEG-2 allows few frame rates, so every clip is encoded at this one, with its bits per frame."""


@contextlib.contextmanager
def recompressed(
    frames: Iterable[np.ndarray],
    fps: Fraction | float,
    encoder: Encoder,
    *,
    crf: int | None = None,
    bit_rate: int | None = None,
    preset: str | int | None = None,
    gop: int | None = None,
    pixel_format: PixelFormat = "yuv420p",
    copy_to: Path | None = None,
) -> Iterator[tuple[Iterator[np.ndarray], dict[str, object]]]:
    """Encode a clip and decode it again.

    One encoder thread and no time stamps: the same frames give the same bytes.

    Args:
        frames: (H, W, 3) uint8 RGB, all of the same size; H and W must be even if `pixel_format`
            subsamples chroma.
        fps: the frame rate that the encoder is told. It does not retime frames; it only turns a bit
            rate into bits per frame.
        encoder: `mpeg4` accepts a bit rate only. It and `mpeg2video` have no preset.
        crf: the constant quality, which is best at the lowest value: a rate factor up to 51 for
            x264 and x265 and up to 63 for VP9 and AV1, or MPEG-2's quantiser from 1 to 31.
        bit_rate: the average over the clip to aim at, in bits per second; most encoders round it to
            kbit/s. Give either this or `crf`.
        preset: a preset of x264 or x265, or `cpu-used` of libvpx or libaom.
        gop: the maximum distance between key frames; by default the encoder's own, such as 250 for
            x264 and 12 for the MPEG encoders.
        pixel_format: the encoded pixel format.
        copy_to: a file that gets a copy of the encoded stream; see `demuxer_of` for its format.

    Returns:
        A context manager that gives (frames, record). The decoded frames, (H, W, 3) uint8 RGB, are
        streamed from a temporary file that exists as long as the context. The record has
        `arguments` (ffmpeg's exact arguments for the encoder and the decoder), `ffmpeg` and
        `encoder` (versions), `matrix`, `bytes`, `achieved_bit_rate` (bits per second at `fps`) and
        `frame_bytes` (in coding order).

    Raises:
        VSRError: there are no frames, they have odd or different sizes, the encoder is missing or
            lacks a setting, or the disk is full.
    """
    check_encoder(encoder)
    _check_settings(encoder, crf, bit_rate, preset, pixel_format)
    checked, (height, width) = checked_frames(frames, encoder)
    check_size(
        (height, width),
        pixel_format,
        encoder,
        "crop HR so that LR is even, or use a recipe without compression",
    )
    rate = rational(fps)
    # MPEG-4 part 2 (ISO/IEC 14496-2, vop_time_increment_resolution) has 16 bits for the time unit.
    rate = 1 / (1 / rate).limit_denominator(65535) if encoder == "mpeg4" else rate
    told = _MPEG2_RATE if encoder == "mpeg2video" else rate
    form = _FORMATS[encoder]
    options = _options(encoder, crf, bit_rate and round(bit_rate * told / rate), preset, gop)
    with tempfile.TemporaryDirectory(prefix="vsr-coded-") as folder:
        stream = Path(folder) / f"clip.{form.muxer}"
        yuv = _to_yuv(ffmpeg.input("pipe:", **raw_input(height, width, told)), pixel_format)
        coder = arguments_of(ffmpeg.output(yuv, stream.name, format=form.muxer, **options))
        count = feed(
            coder, checked, f"the {encoder} step's temporary file in {stream.parent}", stream.parent
        )
        is_bare = form.muxer != "ivf"
        timing = {"framerate": str(told)} if is_bare else {}
        decoder = ppm_arguments(stream.name, format=form.demuxer, **timing)
        sizes = packet_sizes(stream, form.demuxer)
        if len(sizes) != count:
            raise VSRError(
                f"{encoder} encoded {len(sizes)} of {count} frames: use another ffmpeg "
                "(IMAGEIO_FFMPEG_EXE)."
            )
        if copy_to:
            shutil.copyfile(stream, copy_to)
        size = stream.stat().st_size if is_bare else sum(sizes)
        record = {
            "arguments": {"coder": coder, "decoder": decoder},
            "ffmpeg": version(find_binary(), r"ffmpeg version (\S+)"),
            "encoder": _encoder_version(encoder, stream),
            "matrix": "BT.601 limited",
            "bytes": size,
            "achieved_bit_rate": round(size * 8 * rate / len(sizes)),
            "frame_bytes": sizes,
        }
        with contextlib.closing(read_ppm(decoder, stream, len(sizes), stream.parent)) as decoded:
            yield decoded, record


def demuxer_of(encoder: Encoder) -> str:
    """ffmpeg's name of the format in which `recompressed` keeps an encoder's stream."""
    return _FORMATS[encoder].demuxer


def _check_settings(
    encoder: Encoder,
    crf: int | None,
    bit_rate: int | None,
    preset: str | int | None,
    pixel_format: PixelFormat,
) -> None:
    """Check that exactly one of `crf` and `bit_rate` is set, and the encoder takes the settings."""
    if (crf is None) == (bit_rate is None):
        raise VSRError(
            f"{encoder} needs either crf or bit_rate and was given "
            f"{'neither' if crf is None else 'both'}: give one."
        )
    if encoder == "mpeg4" and (crf is not None or preset is not None or pixel_format != "yuv420p"):
        raise VSRError(
            "mpeg4 has no crf, no preset and no pixel format but yuv420p: give it a bit_rate only, "
            "or use x264."
        )
    if encoder == "mpeg2video" and preset is not None:
        raise VSRError("mpeg2video has no preset: leave it out.")
    if encoder.startswith("lib") and bit_rate is not None and bit_rate < 1000:
        raise VSRError(
            f"{encoder.removeprefix('lib')} cannot aim at {bit_rate} bits per second, it counts in "
            "kbit/s: give a bit_rate of 1000 or more."
        )


def _to_yuv(picture: FilterableStream, pixel_format: PixelFormat) -> FilterableStream:
    """Add the filters that convert an RGB stream to limited-range BT.601 YUV and tag it so."""
    scaled = picture.filter(
        "scale", out_color_matrix="smpte170m", out_range="tv", flags=SWSCALE
    ).filter("format", pixel_format)
    return scaled.filter("setparams", range="tv", colorspace="smpte170m")


def _options(
    encoder: Encoder,
    crf: int | None,
    bit_rate: int | None,
    preset: str | int | None,
    gop: int | None,
) -> dict[str, object]:
    """ffmpeg's options for the encoder; settings that are None are omitted."""
    form = _FORMATS[encoder]
    if crf is not None and form.muxer == "ivf":
        bit_rate = 0  # or else a default bit rate would limit the quality
    chosen = {form.preset: preset, form.crf: crf, "b:v": bit_rate, "g": gop}
    settings = {key: value for key, value in chosen.items() if key and value is not None}
    repeatable = {"threads": 1, "fps_mode": "passthrough", "flags:v": "+bitexact", **form.options}
    return {"c:v": encoder, **settings, **repeatable}


def _encoder_version(encoder: Encoder, stream: Path) -> str:
    """The version that x264 wrote into the stream, or for the MPEG encoders that of libavcodec.

    The other encoders write none, so ffmpeg's version has to identify them.
    """
    if encoder.startswith("mpeg"):
        number = version(find_binary(), r"libavcodec +([0-9][0-9. ]*[0-9])")
        return f"libavcodec {number.replace(' ', '')}"
    if encoder != "libx264":
        return encoder
    with stream.open("rb") as file:
        match = re.search(rb"x264 - (core [^-]*?) - ", file.read(4096))
    return f"x264 {match[1].decode()}" if match else "x264"

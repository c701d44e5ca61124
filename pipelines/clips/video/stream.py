"""Reads and writes YUV4MPEG2 (y4m) streams, one frame at a time and without reading ahead.

This is the format of ffmpeg's `-f yuv4mpegpipe`. A stream declares its size, chroma and range, but
no matrix. It is read as BT.601 (ITU-R) unless the caller names another matrix. Restored frames are
written with the chroma, range and matrix of the source.
"""

from __future__ import annotations

import contextlib
import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from fractions import Fraction
from typing import IO, Literal

import ffmpeg
import numpy as np
from ffmpeg.nodes import FilterableStream

from pipelines.clips.video.frames import SWSCALE, raw_format, raw_input
from pipelines.clips.video.probing import HD
from pipelines.clips.video.process import SINGLE_THREAD, Converter, arguments_of
from pipelines.support import limits
from pipelines.support.errors import VSRError

Matrix = Literal["bt601", "bt709", "bt2020"]
MAGIC = b"YUV4MPEG2 "
MAX_HEADER = 1024
"""Maximum length of a header, in bytes."""


@dataclass(frozen=True)
class Chroma:
    """The pixel layout of a stream.

    Attributes:
        pixels: ffmpeg's pixel format.
        subsampling: pixels per chroma sample, (down, across); None without chroma.
        location: ffmpeg's name for the position of the chroma samples.
        deep: whether samples have more than 8 bits, and so take two bytes.
    """

    pixels: str
    subsampling: tuple[int, int] | None
    location: str | None = None
    deep: bool = False


CHROMA = {
    "420jpeg": Chroma("yuv420p", (2, 2), "center"),
    "420mpeg2": Chroma("yuv420p", (2, 2), "left"),
    "420paldv": Chroma("yuv420p", (2, 2), "topleft"),
    "420": Chroma("yuv420p", (2, 2), "center"),
    "422": Chroma("yuv422p", (1, 2), "left"),
    "444": Chroma("yuv444p", (1, 1)),
    "mono": Chroma("gray", None),
}
"""Pixel layouts by the tag C of a header. The first is the default."""
CHROMA |= {
    f"{tag}{bits}": replace(CHROMA[like], pixels=f"{CHROMA[like].pixels}{bits}le", deep=True)
    for tag, like in {"420p": "420mpeg2", "422p": "422", "444p": "444", "mono": "mono"}.items()
    for bits in (10, 12, 16)
}

RAW = {"yuv420p": "420jpeg", "yuv422p": "422", "yuv444p": "444", "gray": "mono"}
"""The header's tag C for each pixel format that headerless frames may have."""
RAW |= {chroma.pixels: tag for tag, chroma in CHROMA.items() if chroma.deep}


@dataclass(frozen=True)
class Header:
    """The header of a y4m stream: the frame size, and all other tags verbatim."""

    width: int
    height: int
    tags: tuple[str, ...]

    def resized(self, height: int, width: int) -> Header:
        """Return this header for another frame size; a new height makes it progressive."""
        mixed = self.interlaced and height != self.height
        return Header(
            width, height, tuple("Ip" if mixed and tag[0] == "I" else tag for tag in self.tags)
        )

    def faster(self, times: int) -> Header:
        """This header for `times` the frame rate."""
        if times == 1 or self.fps is None:
            return self
        rate = self.fps * times
        rate_tag = f"F{rate.numerator}:{rate.denominator}"
        return Header(
            self.width, self.height, tuple(rate_tag if tag[0] == "F" else tag for tag in self.tags)
        )

    def line(self) -> bytes:
        """The header as the first line of a stream."""
        return MAGIC + " ".join([f"W{self.width}", f"H{self.height}", *self.tags]).encode() + b"\n"

    @property
    def chroma(self) -> Chroma:
        return CHROMA[self._tag("C", next(iter(CHROMA)))]

    @property
    def fps(self) -> Fraction | None:
        """Frames per second; None if the stream does not declare it."""
        rate = re.fullmatch(r"(\d+):(\d+)", self._tag("F", ""))
        return (
            Fraction(int(rate[1]), int(rate[2])) if rate and int(rate[1]) and int(rate[2]) else None
        )

    @property
    def interlaced(self) -> bool:
        """Whether all frames or some consist of two fields."""
        return self._tag("I", "p") in ("t", "b", "m")

    @property
    def is_bottom_field_first(self) -> bool:
        return self._tag("I", "p") == "b"

    @property
    def full_range(self) -> bool:
        return "XCOLORRANGE=FULL" in self.tags

    @property
    def frame_bytes(self) -> int:
        samples = self.height * self.width
        if subsampling := self.chroma.subsampling:
            samples += 2 * (-(-self.height // subsampling[0])) * (-(-self.width // subsampling[1]))
        return samples * (2 if self.chroma.deep else 1)

    def _tag(self, letter: str, default: str) -> str:
        return next((tag[1:] for tag in self.tags if tag[0] == letter), default)


def raw_header(described: str) -> Header:
    """Build a header for raw frames from `WIDTHxHEIGHT:FORMAT@FPS`, e.g. `320x180:yuv420p@24`.

    Raises:
        VSRError: the description has another form.
    """
    match = re.fullmatch(r"(\d+)x(\d+):(\w+)@(\d+(?:\.\d+|/\d+)?)", described, re.ASCII)
    with contextlib.suppress(ZeroDivisionError):
        if (
            match
            and match[3] in RAW
            and int(match[1])
            and int(match[2])
            and (fps := Fraction(match[4]))
        ):
            rate = f"F{fps.numerator}:{fps.denominator}"
            return Header(int(match[1]), int(match[2]), (rate, "Ip", "A0:0", f"C{RAW[match[3]]}"))
    raise VSRError(
        f"--raw is {described!r}: give WIDTHxHEIGHT:FORMAT@FPS, e.g. 320x180:yuv420p@24, FORMAT "
        f"one of {', '.join(RAW)}."
    )


class Stream:
    """Reads RGB frames from a y4m stream, or from a stream of raw frames.

    Args:
        source: the file to read.
        name: its name, for error messages.
        headerless: for raw frames, the header that describes them; None to read it from the stream.
        matrix: the colour matrix of the frames; None for the one that players assume by their size.

    Raises:
        VSRError: the stream has another format, or transparency.
    """

    def __init__(
        self,
        source: IO[bytes],
        name: str,
        headerless: Header | None = None,
        matrix: Matrix | None = None,
    ) -> None:
        self._source = source
        self._name = name
        self._has_header = headerless is None
        self.header = headerless or self._read_header()
        is_hd = self.header.height >= HD or self.header.width >= 1280
        self.matrix: Matrix = matrix or ("bt709" if is_hd else "bt601")
        limits.check_frame((self.header.height, self.header.width), name)
        self.fault: VSRError | None = None
        """Why the stream ended early; None if it did not."""

    def frames(self) -> Iterator[np.ndarray]:
        """Yield the frames as they arrive, (H, W, 3) RGB: uint8, or uint16 above 8 bits.

        A damaged stream ends at the damage and sets `fault`.

        Raises:
            VSRError: the first frame is damaged, or ffmpeg fails.
        """
        shape = (self.header.height, self.header.width, 3)
        dtype = np.dtype(np.uint16 if self.header.chroma.deep else np.uint8)
        with contextlib.closing(
            Converter(self._to_rgb(), int(np.prod(shape)) * dtype.itemsize, f"reading {self._name}")
        ) as to_rgb:
            header = self.header.line().replace(b" Im", b" Ip")  # ffmpeg refuses mixed streams
            count = 0
            while data := self._next(count):
                yield np.frombuffer(to_rgb(header, b"FRAME\n", data), dtype).reshape(shape)
                header = b""
                count += 1
        if self.fault and not count:
            raise self.fault

    def _read_header(self) -> Header:
        line = self._source.readline(MAX_HEADER)
        if not line:
            raise VSRError(
                f"{self._name} is empty: pipe a stream into it, e.g. `ffmpeg -i in.mp4 -f "
                "yuv4mpegpipe - | vsr restore - -`."
            )
        if not (line.startswith(MAGIC) and line.endswith(b"\n")):
            raise VSRError(
                f"{self._name} is not YUV4MPEG2: let ffmpeg write it with `-f yuv4mpegpipe`, or "
                "describe it with --raw."
            )
        return self._parse(line)

    def _parse(self, line: bytes) -> Header:
        tags = line[len(MAGIC) :].decode("ascii", "replace").split()
        width, height = (
            next((int(tag[1:]) for tag in tags if re.fullmatch(rf"{side}\d+", tag, re.ASCII)), 0)
            for side in "WH"
        )
        if not (width and height):
            raise VSRError(
                f"{self._name} does not declare the size of its frames: let ffmpeg write it with "
                "`-f yuv4mpegpipe`."
            )
        header = Header(width, height, tuple(tag for tag in tags if tag[0] not in "WH"))
        for tag in header.tags:
            if tag[0] == "C" and tag[1:] not in CHROMA:
                raise VSRError(
                    f"{self._name} has chroma {tag[1:]}, which is not supported (8, 10, 12 or 16 "
                    "bits without transparency in 4:2:0, 4:2:2, 4:4:4 or gray are): let ffmpeg "
                    "convert it, e.g. with `-pix_fmt yuv420p`."
                )
        return header

    def _next(self, index: int) -> bytes | None:
        """Read the bytes of frame `index`; None at the end, or at damage, which sets `fault`."""
        size = f"{self.header.width}x{self.header.height}"
        if self._has_header:
            line = self._source.readline(MAX_HEADER)
            if not line:
                return None
            if line.startswith(MAGIC):
                new_header = self._parse(line)
                self.fault = VSRError(
                    f"{self._name} continues with another stream after {index} frames, of "
                    f"{new_header.width}x{new_header.height} after {size}: restore one after the other."
                )
                return None
            if not re.fullmatch(rb"FRAME( [^\n]*)?\n?", line):
                self.fault = VSRError(
                    f"{self._name} is damaged, or its frames are not all of {size}: frame {index} "
                    "does not begin where it should."
                )
                return None
        data = self._source.read(self.header.frame_bytes)
        if len(data) < self.header.frame_bytes:
            if data or self._has_header:
                self.fault = VSRError(
                    f"{self._name} ends within frame {index}, after {len(data)} of "
                    f"{self.header.frame_bytes} bytes: send whole frames of {size}."
                )
            return None
        return data

    def _to_rgb(self) -> list[str]:
        """ffmpeg's arguments to convert the stream to raw RGB."""
        source = ffmpeg.input("pipe:", format="yuv4mpegpipe", **SINGLE_THREAD)
        location = self.header.chroma.location
        layout = {"in_chroma_loc": location} if location else {}
        rgb = source.filter(
            "scale", in_color_matrix=self.matrix, out_range="pc", flags=SWSCALE, **layout
        )
        return _raw_output(rgb.filter("format", raw_format(self.header.chroma.deep, False)))


def write(
    frames: Iterable[np.ndarray],
    target: IO[bytes],
    like: Header,
    name: str,
    matrix: Matrix = "bt601",
) -> int:
    """Write frames as a y4m stream, each as soon as it arrives.

    Args:
        frames: (H, W, 3) RGB of one size; uint8, or uint16 if `like` has more than 8 bits.
        target: the file to write.
        like: the header of the source, whose rate, aspect, chroma and range are kept.
        name: the target's name, for error messages.
        matrix: the colour matrix to write.

    Returns:
        The number of frames.

    Raises:
        VSRError: ffmpeg fails.
        BrokenPipeError: the reader has closed the target.
    """
    count = 0
    converter = None
    try:
        for frame in frames:
            if converter is None:
                header = like.resized(*frame.shape[:2])
                converter = Converter(
                    _to_yuv(header, matrix), header.frame_bytes, f"writing {name}"
                )
                target.write(header.line())
            target.write(b"FRAME\n")
            target.write(converter(np.ascontiguousarray(frame).data))
            target.flush()
            count += 1
    finally:
        if converter:
            converter.close()
    return count


def _to_yuv(header: Header, matrix: Matrix) -> list[str]:
    """ffmpeg's arguments to convert raw RGB to the frames of a stream."""
    rgb = raw_input(header.height, header.width, 25, raw_format(header.chroma.deep, False))
    source = ffmpeg.input("pipe:", **rgb, **SINGLE_THREAD)
    layout = {"out_chroma_loc": header.chroma.location} if header.chroma.location else {}
    levels = "pc" if header.full_range else "tv"
    yuv = source.filter("scale", out_color_matrix=matrix, out_range=levels, flags=SWSCALE, **layout)
    return _raw_output(yuv.filter("format", header.chroma.pixels))


def _raw_output(picture: FilterableStream) -> list[str]:
    return arguments_of(
        ffmpeg.output(picture, "pipe:", format="rawvideo", fps_mode="passthrough", **SINGLE_THREAD)
    )

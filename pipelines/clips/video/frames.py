"""Frame formats for ffmpeg's pipes: raw frames go in, and PPM images come out."""

from __future__ import annotations

import io
import itertools
import re
import subprocess
from collections.abc import Generator, Iterable, Iterator, Sequence
from fractions import Fraction
from pathlib import Path
from typing import Literal, cast

import av
import ffmpeg
import numpy as np

from pipelines.clips.video.process import arguments_of, damaged, first_fault, start
from pipelines.support.errors import VSRError

PixelFormat = Literal["yuv420p", "yuv422p", "yuv444p"]

SWSCALE = "bicubic+accurate_rnd+full_chroma_int+full_chroma_inp+bitexact"

SCALE_MATRICES = {
    "smpte170m": "bt601",
    "bt470bg": "bt601",
    "bt2020nc": "bt2020",
}
"""The names that ffmpeg's filter `scale` uses for colour matrices, where they differ."""


def subsampling(pixel_format: str) -> tuple[int, int]:
    """Pixels per chroma sample, (down, across). The sides of a frame must be multiples of these."""
    layout = av.VideoFormat(pixel_format, 16, 16)
    return 16 // layout.chroma_height(), 16 // layout.chroma_width()


def check_size(size: tuple[int, int], pixel_format: str, what: str, instead: str) -> None:
    """Check that frames of (height, width) fit a pixel format's chroma subsampling.

    Args:
        size, pixel_format: the (height, width) of the frames, and ffmpeg's name of the format.
        what: the subject of the error message.
        instead: the advice that ends the error message.

    Raises:
        VSRError: a subsampled side is odd.
    """
    down, across = subsampling(pixel_format)
    if size[0] % down or size[1] % across:
        odd = "both sides" if down == across else "the width"
        raise VSRError(
            f"{what} in {pixel_format} cannot take frames of {size[1]}x{size[0]}, {odd} must be "
            f"even: {instead}."
        )


def rational(fps: Fraction | float) -> Fraction:
    """The fraction that a decimal frame rate stands for: 29.97002997… is 30000/1001."""
    return Fraction(fps).limit_denominator(1001)


def raw_format(deep: bool, alpha: bool) -> str:
    """ffmpeg's pixel format for frame arrays: RGB or RGBA, with 16 bits if `deep`, else 8."""
    return {
        (False, False): "rgb24",
        (True, False): "rgb48le",
        (False, True): "rgba",
        (True, True): "rgba64le",
    }[deep, alpha]


# ---------------------------------------------------------------- into ffmpeg


def checked_frames(
    given: Iterable[np.ndarray], what: str
) -> tuple[Iterator[np.ndarray], tuple[int, int]]:
    """Wrap frames in an iterator that checks that they all have the size of the first.

    Args:
        given: the frames.
        what: the subject of error messages.

    Returns:
        The frames, and their (height, width).

    Raises:
        VSRError: there are no frames; or, while they are read, one differs in size.
    """
    iterator = iter(given)
    first = next(iterator, None)
    if first is None:
        raise VSRError(f"{what} was given no frames: check its source.")
    height, width = first.shape[:2]

    def frames() -> Iterator[np.ndarray]:
        for index, frame in enumerate(itertools.chain([first], iterator)):
            if frame.shape != first.shape:
                raise VSRError(
                    f"{what}: frame {index} is {frame.shape[1]}x{frame.shape[0]} but the first is "
                    f"{width}x{height}: all frames must have the same size."
                )
            yield frame

    return frames(), (height, width)


def raw_input(
    height: int, width: int, fps: Fraction | float, pixels: str = "rgb24"
) -> dict[str, object]:
    """ffmpeg's options for raw frames on its stdin."""
    return {
        "format": "rawvideo",
        "pix_fmt": pixels,
        "s": f"{width}x{height}",
        "framerate": str(rational(fps)),
    }


# ---------------------------------------------------------------- out of ffmpeg


def ppm_arguments(url: str, **options: object) -> list[str]:
    """ffmpeg's arguments to decode a file's first video stream to PPM images on stdout.

    ffmpeg stops at the first decoding error.
    """
    source = ffmpeg.input(
        url, protocol_whitelist="file,pipe", err_detect="explode", threads=1, **options
    )["v:0"]
    rgb = source.filter("scale", out_range="pc", flags=SWSCALE).filter("format", "rgb24")
    output = ffmpeg.output(rgb, "pipe:", format="image2pipe", vcodec="ppm", fps_mode="passthrough")
    # At level info, ffmpeg reports frames that change size, which it rescales to the first.
    return ["-nostats", *arguments_of(output, "level+info")]


def read_ppm(
    arguments: Sequence[str], path: Path, expected: int, folder: Path | None = None
) -> Generator[np.ndarray]:
    """Run ffmpeg and yield the frames that it writes, (H, W, 3) uint8 RGB.

    Args:
        arguments: see `ppm_arguments`.
        path: the file that ffmpeg reads, for errors.
        expected: the number of frames.
        folder: the working folder of ffmpeg.

    Raises:
        VSRError: the file is damaged, its frames change size, or there are not as many as expected.
    """
    process, log = start(arguments, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, cwd=folder)
    stdout = cast(io.BufferedReader, process.stdout)
    width = height = count = 0
    try:
        while stdout.readline():  # "P6"
            width, height = map(int, stdout.readline().split())
            stdout.readline()  # the maximum value, 255
            frame = np.empty((height, width, 3), np.uint8)
            if stdout.readinto(frame.data) != frame.nbytes:
                break
            count += 1
            yield frame
        process.wait()
    finally:
        stdout.close()
        process.kill()
        process.wait()
        message = log()
    if process.returncode:
        faults = [
            line for line in message.splitlines() if re.search(r"\[(?:error|fatal|panic)\] ", line)
        ]
        raise damaged(
            path, first_fault(re.sub(r"\[(?:error|fatal|panic)\] ", "", "\n".join(faults)))
        )
    for size in re.findall(r"Reconfiguring filter graph because .*?, (\d+)x(\d+)", message):
        # For rotated files, ffmpeg reports swapped sides.
        if sorted(map(int, size)) != sorted((height, width)):
            raise VSRError(
                f"{path} changes from {width}x{height} to {'x'.join(size)}: cut it there, into two "
                "videos."
            )
    if count != expected:
        raise damaged(path, f"it has {expected} frames, of which {count} can be decoded")

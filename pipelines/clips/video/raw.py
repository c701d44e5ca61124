"""Raw `.yuv` files, which have no header.

Their format comes from --raw or from their name, as in `BasketballDrive_1920x1080_50.yuv`.
"""

from __future__ import annotations

import re
from dataclasses import dataclass, replace
from fractions import Fraction
from pathlib import Path

import av

from pipelines.support import limits
from pipelines.support.errors import VSRError

SUFFIX = ".yuv"

_SIZES = {"qcif": (176, 144), "cif": (352, 288), "4cif": (704, 576), "720p": (1280, 720),
          "1080p": (1920, 1080), "2160p": (3840, 2160)}  # fmt: skip
_PIXELS = r"yuv4(?:20|22|44)p(?:1[026]le)?|nv12|nv21|uyvy422|yuyv422|gray"
_USUAL_RATES = (24, 25, 30, 50, 60)
"""Numbers in a name that are taken for the rate, even if the file has just as many frames."""


@dataclass(frozen=True)
class Raw:
    """The format of a raw file: frame size, ffmpeg's name of the pixel format, and frame rate."""

    width: int
    height: int
    pixels: str
    fps: Fraction

    def __str__(self) -> str:
        return f"{self.width}x{self.height}:{self.pixels}@{self.fps}"

    @property
    def frame_bytes(self) -> int:
        """The size of one frame in the file."""
        # libav gives the sizes of separate planes, but these formats interleave their components.
        if self.pixels.startswith(("nv", "uyvy", "yuyv")):
            return self.width * self.height * (3 if self.pixels.startswith("nv") else 4) // 2
        parts = av.VideoFormat(self.pixels, self.width, self.height).components
        return sum(part.width * part.height * -(-part.bits // 8) for part in parts)

    def options(self, path: Path) -> dict[str, str]:
        """The options with which libav's demuxer `rawvideo` reads a file of this format.

        Raises:
            VSRError: the frames are too large, or the file does not hold a whole number of them.
        """
        limits.check_frame((self.height, self.width), path)
        frame = self.frame_bytes
        if path.stat().st_size % frame:
            raise VSRError(
                f"{path} does not hold whole frames of {self}, but "
                f"{path.stat().st_size / frame:.2f}: correct the format in its name or with --raw, "
                "or copy it again if it is cut short."
            )
        return {
            "video_size": f"{self.width}x{self.height}",
            "pixel_format": self.pixels,
            "framerate": str(self.fps),
        }


def is_raw(name: str | Path) -> bool:
    return str(name).lower().endswith(SUFFIX)


def described(text: str) -> Raw:
    """Parse --raw, `WIDTHxHEIGHT[:FORMAT][@FPS]`. The defaults are yuv420p and 25 fps.

    Raises:
        VSRError: the text has another form.
    """
    match = re.fullmatch(
        rf"([1-9]\d*)x([1-9]\d*)(?::({_PIXELS}))?(?:@([1-9]\d*(?:\.\d+|/[1-9]\d*)?))?",
        text,
        re.ASCII,
    )
    if not match:
        raise VSRError(
            f"--raw is {text!r}: give WIDTHxHEIGHT:FORMAT@FPS, e.g. 352x288:yuv420p@30 or "
            "1920x1080:yuv422p10le@50."
        )
    return Raw(int(match[1]), int(match[2]), match[3] or "yuv420p", Fraction(match[4] or 25))


def named(path: Path) -> Raw:
    """Parse the format of a raw file from its name. The defaults are 4:2:0, 8 bits and 25 fps.

    Raises:
        VSRError: the name states no size.
    """
    name = path.stem.lower()
    words = re.split(r"[_\- ]+", name)
    if size := re.search(r"([1-9]\d+)x([1-9]\d+)(?:[_@p-](\d{1,3}(?:\.\d+)?)(?=[_-]|$))?", name):
        width, height, rate = int(size[1]), int(size[2]), size[3]
    elif named_size := re.search(rf"(?<![a-z\d])({'|'.join(_SIZES)})(\d\d)?(?![a-z\d])", name):
        (width, height), rate = _SIZES[named_size[1]], named_size[2]
    else:
        raise VSRError(
            f"{path} is raw video, and its name does not state its size: name it like "
            f"{path.stem}_1920x1080_25.yuv, or give --raw."
        )
    if stated_rate := re.search(r"(\d+(?:\.\d+)?)(?:fps|hz)", name):
        rate = stated_rate[1]
    layouts = (re.fullmatch(r"(?:yuv|[ip])?(420|422|444)p?", word) for word in words)
    chroma = next((layout[1] for layout in layouts if layout), "420")
    bits = re.search(r"(?<!\d)(1[026])-?b(?:its?)?(?![a-z])", name)
    pixels = re.search(_PIXELS, name)
    pixel_format = pixels[0] if pixels and pixels[0] != "gray" else f"yuv{chroma}p"
    if bits and pixel_format.endswith("p"):
        pixel_format += f"{bits[1]}le"
    raw = Raw(width, height, pixel_format, Fraction(25))
    number = Fraction(rate or 0)
    if number and (stated_rate or _is_rate(number, path, raw)):
        return replace(raw, fps=number)
    return raw


def _is_rate(number: Fraction, path: Path, raw: Raw) -> bool:
    """Whether the number after the size in a file's name is its frame rate.

    The test sequences of video codecs have their rate there, and those of papers on compressed video
    their number of frames, as in `Kimono_1920x1080_100.yuv`.
    """
    if number > 120:  # it counts frames, or is the chroma format
        return False
    if number in _USUAL_RATES or not path.is_file():
        return True
    limits.check_frame((raw.height, raw.width), path)
    return path.stat().st_size != number * raw.frame_bytes

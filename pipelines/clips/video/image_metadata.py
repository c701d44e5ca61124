"""Reads the metadata of image files.

Output images keep the colour profile. All other metadata is lost, and is listed so that the user
can be warned.
"""

from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from PIL import Image

HOLDS_PROFILE = frozenset({".png", ".jpg", ".jpeg", ".webp"})
"""Suffixes of the formats that are written with a colour profile."""

_ORIENTATION = 0x0112
_DESCRIPTIVE = {0x010E, 0x010F, 0x0110, 0x0132, 0x013B, 0x8298, 0x8769, 0x8825}
"""TIFF's tags for description, make, model, time, artist, copyright, Exif and GPS.

Its other tags describe the layout of the pixels.
"""


@dataclass(frozen=True)
class Metadata:
    """The metadata of an image file.

    `profile` is the ICC profile of an RGB image. `others` names every other kind that is present,
    such as "Exif data".
    """

    profile: bytes | None = None
    others: tuple[str, ...] = ()


def read(path: Path) -> Metadata:
    """Read an image's metadata; it is empty for a file that Pillow cannot open, such as EXR."""
    with suppress(OSError, SyntaxError, ValueError), Image.open(path) as image:
        info = image.info
        tags = set(image.getexif()) - {_ORIENTATION}
        profile = info.get("icc_profile") or None
        rgb = profile if profile and profile[16:20] == b"RGB " else None
        xmp = "xmp" in info or "XML:com.adobe.xmp" in info
        srgb = profile or "srgb" in info
        kinds = {
            "grey ICC profile": profile and not rgb,
            "gamma and primaries": not srgb and abs(info.get("gamma", 0.45455) - 0.45455) > 0.01,
            "Exif data": tags & _DESCRIPTIVE if image.format == "TIFF" else tags,
            "XMP data": xmp,
            "text": getattr(image, "text", {}).keys() - {"XML:com.adobe.xmp"},
            "resolution in dpi": round(float(info.get("dpi", (0,))[0])) not in (0, 1, 72, 96),
            "further pages or animation frames": getattr(image, "n_frames", 1) > 1,
        }
        return Metadata(rgb, tuple(name for name, present in kinds.items() if present))
    return Metadata()


def losses(source: Path, suffix: str) -> list[str]:
    """Name the kinds of metadata in `source` that an output image with this suffix will lack."""
    metadata = read(source)
    loses_profile = bool(metadata.profile and suffix.lower() not in HOLDS_PROFILE)
    return ["ICC profile"] * loses_profile + list(metadata.others)

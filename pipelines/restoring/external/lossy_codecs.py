"""Detects whether an external tool saved its results with a lossy codec."""

from __future__ import annotations

import io
from collections.abc import Iterator
from contextlib import suppress

import av
from PIL import Image

from pipelines.clips.media import Footage
from pipelines.clips.places import Folder
from pipelines.clips.video import VideoInfo, quantisers

_LOSSLESS = {
    "apng",
    "ffv1",
    "ffvhuff",
    "huffyuv",
    "lagarith",
    "magicyuv",
    "png",
    "qtrle",
    "r210",
    "rawvideo",
    "utvideo",
    "v210",
    "v410",
}
"""Lossless codecs, by their ffmpeg names."""

_LOSSLESS_AT_ZERO = {"av1", "h264", "vp9"}
"""Codecs that are lossless at quantiser 0."""


def lossy_codec(clip: Footage) -> str | None:
    """Return the lossy codec that a clip was saved with, such as `h264` or `JPEG`, or None.

    Chroma subsampling counts as a loss; rounding between RGB and YCbCr does not. In a folder of
    frames, only the first file of each suffix is checked.
    """
    if clip.info is None:
        first = {file.suffix.lower(): file for file in reversed(clip.files)}
        return next(
            filter(None, (_of_image(clip, first[suffix].name) for suffix in sorted(first))), None
        )
    if not _keeps_samples(clip, clip.info):
        return clip.info.codec
    pixels = av.VideoFormat(clip.info.pixels, 4, 4)
    subsampled = not clip.info.rgb and any(
        (plane.width, plane.height) != (4, 4) for plane in pixels.components
    )
    return f"{clip.info.codec} in {clip.info.pixels}" if subsampled else None


def _keeps_samples(clip: Footage, info: VideoInfo) -> bool:
    if info.codec not in (*_LOSSLESS_AT_ZERO, "hevc"):
        return info.codec in _LOSSLESS
    stream = quantisers.stream(clip.path, info.fps, frames=8)
    if info.codec == "hevc":  # its lossless mode bypasses the quantiser; x265 states the mode
        return "lossless" in (stream.settings or "").split()
    return bool(stream.coded) and not any(level for _, level in stream.coded)


def _of_image(clip: Footage, name: str) -> str | None:
    data = (clip.place or Folder(clip.files[0].parent)).read(name)
    if data.startswith(b"\xff\xd8"):
        return "JPEG"
    if data.startswith(b"RIFF"):
        return "WebP" if b"VP8 " in _chunks(data) else None
    if data.startswith((b"II", b"MM")):
        # Pillow cannot open every TIFF.
        with suppress(OSError), Image.open(io.BytesIO(data)) as image:
            return "JPEG in TIFF" if "jpeg" in str(image.info.get("compression")) else None
    return None


def _chunks(webp: bytes) -> Iterator[bytes]:
    """The names of the chunks of a WebP file (RFC 9649). `VP8 ` is lossy, `VP8L` lossless."""
    start = 12
    while start + 8 <= len(webp):
        yield webp[start : start + 4]
        length = int.from_bytes(webp[start + 4 : start + 8], "little")
        start += 8 + length + length % 2

"""Reads and writes frames as image files.

PNG, JPEG, TIFF, WebP, BMP and EXR are read, and rotated as their EXIF data says. Frames are written
as PNG; `write_image` also writes the other formats except EXR.

Frames are 8-bit RGB. Grey and palette images become RGB without loss, and an alpha channel that is
opaque everywhere is ignored. More than 8 bits per channel and transparency are refused unless the
caller asks for them (`deep`, `alpha`). EXR holds scene-linear light and no levels, so it can be
read at either depth; see `exr.read_frame`.

Specifications: W3C, Portable Network Graphics, third edition, 2025; CIPA DC-008 (Exif), tag
Orientation.
"""

from __future__ import annotations

import contextlib
import io
import os
import shlex
import struct
import zlib
from dataclasses import dataclass
from pathlib import Path, PurePosixPath
from typing import BinaryIO

import cv2
import numpy as np
from PIL import Image, ImageOps, UnidentifiedImageError

from pipelines.clips.video import exr
from pipelines.clips.video.image_metadata import HOLDS_PROFILE
from pipelines.clips.video.transparency import Alpha
from pipelines.support import limits
from pipelines.support.errors import VSRError

EXR = ".exr"
PICTURES = frozenset({".png", ".jpg", ".jpeg", ".tif", ".tiff", ".webp", ".bmp", EXR})
"""Suffixes of the files that are read."""

HEADER_BYTES = 65536
"""Number of leading bytes that suffice to read a PNG header.

In other formats the header can be anywhere, and of any length.
"""

PNG_SIGNATURE = b"\x89PNG\r\n\x1a\n"
_PNG_HEADER = len(PNG_SIGNATURE) + 8 + 13  # IHDR's length, type and data
_EXR_SIGNATURE = b"\x76\x2f\x31\x01"
_EXACT = {"1", "L", "P", "RGB"}  # Pillow's modes that convert to 8-bit RGB without loss
_ALPHA = {"RGBA", "LA", "PA", "RGBa", "La"}
_ORIENTATION, _SIDEWAYS = 0x0112, {5, 6, 7, 8}
_BITS_PER_SAMPLE = 258  # TIFF 6.0

Image.MAX_IMAGE_PIXELS = None  # replaced by `settings.MAX_PIXELS`, which users can raise


@dataclass(frozen=True)
class Header:
    """The (height, width) of an image as displayed, and whether it has over 8 bits per channel."""

    size: tuple[int, int]
    deep: bool


def read_header(data: bytes, name: str, *, deep: bool = False) -> Header:
    """Parse the size and bit depth of an image from its bytes, without decoding the pixels.

    Args:
        data: the whole file; the first `HEADER_BYTES` suffice for a PNG file.
        name: the file's name in errors.
        deep: accept more than 8 bits per channel.

    Raises:
        VSRError: the file is not an image, is truncated, or has more than 8 bits or too many
            pixels.
    """
    path = PurePosixPath(name)
    if data.startswith(_EXR_SIGNATURE):
        size = exr.read_header(data, name).size
        limits.check_frame(size, name)
        return Header(size, deep=True)
    if data.startswith(PNG_SIGNATURE[: len(data)]):  # an empty file counts as truncated
        if len(data) < _PNG_HEADER:
            raise _damage_error(name)
        width, height, bits = struct.unpack(">IIB", data[16:25])
        orientation = _png_orientation(data)
    elif path.suffix.lower() not in PICTURES - {".png", EXR} and data[:3] != b"\xff\xd8\xff":
        kind = "EXR" if path.suffix.lower() == EXR else "PNG"
        raise VSRError(
            f"{name} is not a {kind} file, whatever its name says: "
            f"convert it, e.g. `ffmpeg -i {shlex.quote(path.name)} frame.png`."
        )
    else:
        with _pillow(data, name) as picture:
            (width, height), orientation = picture.size, picture.getexif().get(_ORIENTATION, 1)
            bits = max(getattr(picture, "tag_v2", {}).get(_BITS_PER_SAMPLE, (8,)))
    limits.check_frame((height, width), name)
    if bits > 8 and (not deep or bits > 16 or orientation != 1):
        raise VSRError(
            f"{name} has {bits} bits per channel, frames have 8: "
            "convert it, e.g. with ffmpeg's `-pix_fmt rgb24`."
        )
    return Header((width, height) if orientation in _SIDEWAYS else (height, width), bits > 8)


def read_picture(path: Path) -> np.ndarray:
    """Read an image file as an RGB array; see `decode_picture`.

    Raises:
        VSRError: the file cannot be read, or see `decode_picture`.
    """
    with _open(path) as file:
        return decode_picture(file.read(), str(path))


def decode_picture(
    data: bytes, name: str, *, deep: bool = False, alpha: Alpha = "refuse"
) -> np.ndarray:
    """Decode the bytes of an image file to an RGB or RGBA array.

    Args:
        data: the whole file.
        name: the file's name in errors.
        deep: return 16 bits per channel, whatever the file has.
        alpha: how to read transparency.

    Returns:
        (H, W, 3) RGB, or (H, W, 4) RGBA if `alpha` is "keep"; uint8, or full-scale uint16 if
        `deep`.

    Raises:
        VSRError: the file is not an image, is truncated or damaged, or has transparency or a bit
            depth that the caller did not ask for.
    """
    header = read_header(data, name, deep=deep)
    pixels: np.ndarray
    if data.startswith(_EXR_SIGNATURE):
        dtype = np.uint16 if deep else np.uint8
        pixels = np.floor(exr.read_frame(data, name) * np.iinfo(dtype).max + 0.5).astype(dtype)
    elif data.startswith(PNG_SIGNATURE) and _check_chunks(data, name) and not header.deep:
        pixels = _opencv(
            data, name, header.size, cv2.IMREAD_COLOR_RGB | cv2.IMREAD_IGNORE_ORIENTATION
        )
    elif header.deep:
        pixels = _opencv(data, name, header.size, cv2.IMREAD_UNCHANGED)
        to_rgb = {1: cv2.COLOR_GRAY2RGB, 3: cv2.COLOR_BGR2RGB, 4: cv2.COLOR_BGRA2RGBA}
        pixels = cv2.cvtColor(pixels, to_rgb[pixels.shape[2] if pixels.ndim == 3 else 1])
    else:
        pixels = _read_pillow(data, name)
    if deep and pixels.dtype == np.uint8:
        pixels = pixels.astype(np.uint16) * 257
    opaque = np.iinfo(pixels.dtype.name).max
    if alpha == "keep":
        if pixels.shape[2] == 4:
            return pixels
        return np.dstack([pixels, np.full_like(pixels[..., 0], opaque)])
    if pixels.shape[2] == 4:
        if alpha == "refuse" and pixels[..., 3].min() < opaque:
            raise VSRError(
                f"{name} has transparency, frames are opaque RGB: "
                "convert it, e.g. with ffmpeg's `-pix_fmt rgb24`, or let `vsr restore` "
                "drop it (--no-alpha) or restore it (--alpha)."
            )
        pixels = np.ascontiguousarray(pixels[..., :3])
    return pixels


def write_png(path: Path, frame: np.ndarray, profile: bytes | None = None) -> None:
    """Write a frame as a PNG file, which appears only when it is complete; see `encode_png`.

    Raises:
        OSError: the disk is full, or the folder is not writable.
    """
    _write(path, encode_png(frame, profile))


def check_writable(path: Path, *, alpha: bool) -> None:
    """Check that an image can be written in the format that its suffix names.

    Raises:
        VSRError: the format is EXR, or cannot hold the transparency that `alpha` asks for.
    """
    suffix = path.suffix.lower()
    if suffix == EXR or (alpha and suffix in (".jpg", ".jpeg", ".bmp")):
        raise VSRError(
            f"{path} cannot be written{' with transparency' if alpha else ''}: "
            "choose a name that ends in .png."
        )


def write_image(path: Path, frame: np.ndarray, profile: bytes | None = None) -> None:
    """Write a frame atomically, in the image format that the path's suffix names.

    JPEG has quality 95, WebP is lossless, and only PNG and TIFF keep 16 bits. The ICC `profile` is
    embedded if the format is in `HOLDS_PROFILE`.

    Raises:
        VSRError: the image is too large for the format.
    """
    suffix = path.suffix.lower()
    frame = frame if suffix in (".png", ".tif", ".tiff") else to_uint8(frame)
    try:
        encoded, data = _encode(suffix, frame, profile if suffix in HOLDS_PROFILE else None)
    except cv2.error:
        encoded = False
    if not encoded:
        raise VSRError(
            f"{path} cannot hold {frame.shape[1]}x{frame.shape[0]} pixels: "
            "choose a name that ends in .png."
        )
    path.parent.mkdir(parents=True, exist_ok=True)
    _write(path, data.tobytes())


def to_uint8(frame: np.ndarray) -> np.ndarray:
    """Round a full-scale uint16 frame to uint8; a uint8 frame is returned unchanged."""
    if frame.dtype == np.uint16:
        return ((frame.astype(np.uint32) * 255 + 32767) // 65535).astype(np.uint8)
    return frame


def _write(path: Path, data: bytes) -> None:
    # The name is hashed, because it may already have the maximum length.
    partial = path.with_name(f".{zlib.crc32(path.name.encode()):08x}.{os.getpid()}.partial")
    try:
        partial.write_bytes(data)
        os.replace(partial, path)
    finally:
        partial.unlink(missing_ok=True)


def encode_png(frame: np.ndarray, profile: bytes | None = None) -> bytes:
    """Encode (H, W, 3) RGB or (H, W, 4) RGBA, uint8 or uint16, as the bytes of a PNG file.

    The ICC `profile` is embedded if one is given.
    """
    return _encode(".png", frame, profile)[1].tobytes()


def _encode(suffix: str, frame: np.ndarray, profile: bytes | None) -> tuple[bool, np.ndarray]:
    bgr = cv2.cvtColor(
        np.ascontiguousarray(frame),
        cv2.COLOR_RGB2BGR if frame.shape[2] == 3 else cv2.COLOR_RGBA2BGRA,
    )
    if profile is None:
        return cv2.imencode(suffix, bgr)
    return cv2.imencodeWithMetadata(
        suffix, bgr, [cv2.IMAGE_METADATA_ICCP], [np.frombuffer(profile, np.uint8)[None]]
    )


def _open(path: Path) -> BinaryIO:
    try:
        return path.open("rb")
    except OSError as error:
        raise VSRError(
            f"{path} cannot be read ({error.strerror}): check the path and its permissions."
        ) from error


def _check_chunks(data: bytes, name: str) -> bool:
    """Check the length and checksum of every PNG chunk, since OpenCV accepts damaged files.

    Returns:
        Whether the file holds pixels alone: no alpha channel, no transparent colour, no EXIF data.
    """
    position = len(PNG_SIGNATURE)
    plain = data[25] not in (4, 6)  # the colour types with alpha
    view = memoryview(data)
    while position + 12 <= len(data):
        length, kind = struct.unpack_from(">I4s", data, position)
        end = position + 8 + length
        if (
            end + 4 > len(data)
            or zlib.crc32(view[position + 4 : end]) != struct.unpack_from(">I", data, end)[0]
        ):
            break
        plain = plain and kind not in (b"tRNS", b"eXIf")
        if kind == b"IEND":
            return plain
        position = end + 4
    raise _damage_error(name)


def _png_orientation(data: bytes) -> int:
    """The EXIF orientation in a PNG's eXIf chunk; 1 (upright) if none precedes the pixels."""
    position = len(PNG_SIGNATURE)
    while position + 12 <= len(data):
        length, kind = struct.unpack_from(">I4s", data, position)
        if kind == b"eXIf":
            exif = Image.Exif()
            with contextlib.suppress(Exception):
                exif.load(data[position + 8 : position + 8 + length])
            return int(exif.get(_ORIENTATION, 1))
        if kind in (b"IDAT", b"IEND"):
            break
        position += 12 + length
    return 1


def _opencv(data: bytes, name: str, size: tuple[int, int], flags: int) -> np.ndarray:
    """Decode an image with OpenCV, and check that it has the (height, width) `size`."""
    try:
        pixels = cv2.imdecode(np.frombuffer(data, np.uint8), flags)
    except cv2.error as error:
        raise VSRError(
            f"{name} is {size[1]}x{size[0]}, too large for OpenCV or for the memory: "
            "cut it into parts."
        ) from error
    if pixels is None or pixels.shape[:2] != size:
        raise _damage_error(name)
    return pixels


def _pillow(data: bytes, name: str) -> Image.Image:
    """Open an image with Pillow, raising VSRError if it is damaged."""
    try:
        return Image.open(io.BytesIO(data))
    except (UnidentifiedImageError, OSError, SyntaxError, ValueError, struct.error) as error:
        raise _damage_error(name) from error


def _read_pillow(data: bytes, name: str) -> np.ndarray:
    """Decode an 8-bit image with Pillow, upright, to (H, W, 3) RGB or (H, W, 4) RGBA."""
    with _pillow(data, name) as picture:
        try:
            picture.load()
        except (OSError, SyntaxError, ValueError, struct.error) as error:
            raise _damage_error(name) from error
        upright: Image.Image = ImageOps.exif_transpose(picture) or picture
        if upright.mode in _ALPHA or "transparency" in upright.info:
            return np.array(upright.convert("RGBA"))
        if upright.mode not in _EXACT:
            raise VSRError(
                f"{name} is an image of mode {upright.mode}, frames are RGB: "
                "convert it, e.g. with ffmpeg's `-pix_fmt rgb24`."
            )
        return np.array(upright.convert("RGB"))


def _damage_error(name: str) -> VSRError:
    return VSRError(f"{name} is damaged or cut short: copy or export it again.")

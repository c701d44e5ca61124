"""Reads OpenEXR files: headers, raw channels, and scene-linear images as sRGB frames.

The header is checked before any pixel is decoded, because a damaged one can claim any size.
"""

from __future__ import annotations

import io
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import groupby

import numpy as np
import OpenEXR

from pipelines.clips.video.exr.colour import stated_id, to_rec709
from pipelines.support.errors import VSRError

MAX_BYTES = 2**31
"""Maximum decoded size of a file; 60 channels of 3840x2160 fit."""

_FAULTS = (RuntimeError, ValueError, TypeError, OSError, MemoryError, KeyError)
"""Exceptions that OpenEXR raises on damaged files; KeyError for a part it cannot decode."""

_COLOUR_LAYERS = {
    "combined",
    "composite",
    "image",
    "rgba",
    "rgb",
    "beauty",
    "c",
    "ci",
    "finalimage",
}
"""Lower-case names that renderers give the layer of the image."""

_COMPONENTS = (("R", "G", "B", "A"), ("r", "g", "b", "a"), ("red", "green", "blue", "alpha"))

_LOSSY = ("DWAA", "DWAB", "B44", "B44A", "PXR24")


@dataclass(frozen=True)
class Header:
    """The channel names and pixel windows of an EXR file.

    `channels` has the full names from all parts. `data` bounds the stored pixels of the first part
    and `display` its frame, both as inclusive (left, top, right, bottom). `interop_id` and
    `chromaticities` are the tags of its colour space, and `lossy` is whether any part is compressed
    with loss.
    """

    channels: tuple[str, ...]
    data: tuple[int, int, int, int]
    display: tuple[int, int, int, int]
    interop_id: str | None = None
    chromaticities: tuple[float, ...] | None = None
    lossy: bool = False

    @property
    def size(self) -> tuple[int, int]:
        """(height, width) of the frame."""
        left, top, right, bottom = self.display
        return bottom - top + 1, right - left + 1


def read_header(data: bytes, name: str) -> Header:
    """Parse and check the header of an EXR file; `name` identifies the file in errors.

    Raises:
        VSRError: the file is damaged, deep, sub-sampled, or claims more than `MAX_BYTES`.
    """
    try:
        file = OpenEXR.File(
            io.BytesIO(data), separate_channels=True, header_only=True, num_threads=0
        )
        headers = [part.header for part in file.parts]
        channels = [channel for header in headers for channel in header["channels"]]
        windows = [
            (_corners(header["dataWindow"]), _corners(header["displayWindow"]))
            for header in headers
        ]
        deep = any(
            header.get("type") in (OpenEXR.deepscanline, OpenEXR.deeptile) for header in headers
        )
        values = sum(
            len(header["channels"]) * _pixels(stored)
            for header, (stored, _) in zip(headers, windows, strict=True)
        )
        names = _full_names(
            [(str(header.get("name")), [c.name for c in header["channels"]]) for header in headers]
        )
        stated = (header["chromaticities"] for header in headers if "chromaticities" in header)
        parsed = Header(
            tuple(names),
            *windows[0],
            next(filter(None, map(stated_id, headers)), None),
            next((tuple(map(float, np.reshape(values, 8))) for values in stated), None),
            any(header["compression"].name.partition("_")[0] in _LOSSY for header in headers),
        )
    except (*_FAULTS, IndexError) as error:
        raise damaged(name) from error
    if deep:
        raise VSRError(f"{name} is a deep EXR, with several values per pixel: export a flat one.")
    if any((channel.xSampling, channel.ySampling) != (1, 1) for channel in channels):
        raise VSRError(f"{name} has sub-sampled channels: export all of them at the frame's size.")
    if 4 * max(values, _pixels(parsed.display)) > MAX_BYTES:
        raise too_large(name)
    return parsed


def read_channels(data: bytes, name: str) -> dict[str, np.ndarray]:
    """Decode every channel to an (H, W) array of its stored type, keyed by channel name.

    Raises:
        VSRError: the file is damaged.
    """
    try:
        file = OpenEXR.File(io.BytesIO(data), separate_channels=True, num_threads=0)
        names = _full_names([(part.name(), list(part.channels)) for part in file.parts])
        planes = [channel.pixels for part in file.parts for channel in part.channels.values()]
        return dict(zip(names, planes, strict=True))
    except _FAULTS as error:
        raise damaged(name) from error


def _full_names(parts: Sequence[tuple[str, Sequence[str]]]) -> list[str]:
    """The channels of all (part name, channels); the part's name tells apart those that repeat."""
    names: list[str] = []
    for part, channels in parts:
        prefix = f"{part}." if set(channels) & set(names) else ""
        names += [prefix + channel for channel in channels]
    return names


def read_frame(data: bytes, name: str) -> np.ndarray:
    """Decode the image in an EXR file as it looks on an sRGB display.

    EXR holds linear light, with premultiplied alpha. The frame has the primaries and the transfer
    curve of sRGB (IEC 61966-2-1) and straight alpha; light beyond 0 to 1 is clipped. Pixels outside
    the stored window are black and transparent.

    Returns:
        (H, W, 3) RGB or (H, W, 4) RGBA, float32 in [0, 1].

    Raises:
        VSRError: the file is damaged, has no image or several, contains NaN, or is in an unknown
            colour space.
    """
    header = read_header(data, name)
    image = _image_channels(header.channels, name)
    pixels = read_channels(data, name)
    if any(channel not in pixels for channel in image):
        raise damaged(name)
    stored = np.stack([pixels[channel] for channel in image], -1).astype(np.float32)
    if np.isnan(stored).any():
        raise VSRError(f"{name} has pixels that are NaN: render the frame again, or replace them.")
    linear = _fit_to_display(stored, header)
    if len(image) == 4:
        alpha = np.clip(linear[..., 3:], 0, 1)
        linear = np.concatenate([linear[..., :3] / np.where(alpha > 0, alpha, 1), alpha], -1)
    colour = to_rec709(linear[..., :3], header.interop_id, header.chromaticities, name).clip(0, 1)
    curved = np.where(colour <= 0.0031308, 12.92 * colour, 1.055 * colour ** (1 / 2.4) - 0.055)
    return np.concatenate([curved, linear[..., 3:]], -1, dtype=np.float32)


def summary(channels: Sequence[str]) -> str:
    """Format channel names compactly for an error message: `ViewLayer.Combined.A/B/G/R, Z`."""
    split = sorted(channel.rpartition(".")[::2] for channel in channels)
    groups = []
    for layer, group in groupby(split, key=lambda pair: pair[0]):
        components = "/".join(component for _, component in group)
        groups.append(f"{layer}.{components}" if layer else components)
    return ", ".join(groups) or "none"


def damaged(name: str) -> VSRError:
    return VSRError(
        f"{name} is damaged or cut short, or not what its suffix says: copy or export it again."
    )


def too_large(name: str) -> VSRError:
    return VSRError(
        f"{name} claims to hold more than {MAX_BYTES / 2**30:g} GiB: "
        "it is damaged, or has to be exported with fewer layers."
    )


def _image_channels(channels: Sequence[str], name: str) -> list[str]:
    """The names of the image's red, green and blue channels, and of its alpha if it has one.

    Channels without a layer come first, then a compositor's result, which is what the renderer
    shows, and then a layer with the name of an image. Luminance alone serves as all three colours.
    """
    if set(channels) - {"A"} == {"Y"}:
        return ["Y", "Y", "Y", *set(channels) & {"A"}]
    found: dict[str, list[str]] = {}
    for prefix in dict.fromkeys(channel[: channel.rfind(".") + 1] for channel in channels):
        for components in _COMPONENTS:
            names = [prefix + component for component in components]
            if set(names[:3]) <= set(channels):
                found[prefix] = names if names[3] in channels else names[:3]
    named = [prefix for prefix in found if prefix.lower().split(".")[-2:][0] in _COLOUR_LAYERS]
    composites = [prefix for prefix in named if prefix.lower().startswith("composite.")]
    layers = [""] if "" in found else composites or named
    if not layers:
        raise VSRError(
            f"{name} has no channels R, G and B, only {summary(channels)}: export the image too."
        )
    if len(layers) > 1:
        raise VSRError(
            f"{name} has several images, {layers[0]}R/G/B and {layers[1]}R/G/B: "
            "export one layer alone."
        )
    return found[layers[0]]


def _fit_to_display(stored: np.ndarray, header: Header) -> np.ndarray:
    """Fit the stored pixels to the display window, cropping them or padding them with zeros."""
    if header.data == header.display:
        return stored
    left, top = (header.data[axis] - header.display[axis] for axis in (0, 1))
    height, width = header.size
    frame = np.zeros((height, width, stored.shape[2]), stored.dtype)
    part = stored[max(0, -top) : max(0, height - top), max(0, -left) : max(0, width - left)]
    frame[max(0, top) :, max(0, left) :][: part.shape[0], : part.shape[1]] = part
    return frame


def _corners(window: tuple[np.ndarray, np.ndarray]) -> tuple[int, int, int, int]:
    (left, top), (right, bottom) = window[0].tolist(), window[1].tolist()
    return int(left), int(top), int(right), int(bottom)


def _pixels(corners: tuple[int, int, int, int]) -> int:
    left, top, right, bottom = corners
    return (right - left + 1) * (bottom - top + 1)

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

from pipelines.support.errors import VSRError

MAX_BYTES = 2**31
"""Maximum decoded size of a file; 60 channels of 3840x2160 fit."""

_FAULTS = (RuntimeError, ValueError, TypeError, OSError, MemoryError, KeyError)
"""Exceptions that OpenEXR raises on damaged files; KeyError for a part it cannot decode."""

_COLOUR_LAYERS = {"", "combined"}
"""Lower-case names of layers that hold the image: none (plain EXR) or Blender's `Combined`."""


@dataclass(frozen=True)
class Header:
    """The channel names and pixel windows of an EXR file.

    `channels` has the full names from all parts. `data` bounds the stored pixels of the first part
    and `display` its frame, both as inclusive (left, top, right, bottom).
    """

    channels: tuple[str, ...]
    data: tuple[int, int, int, int]
    display: tuple[int, int, int, int]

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
        parsed = Header(tuple(channel.name for channel in channels), *windows[0])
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
        return {
            channel.name: channel.pixels
            for part in file.parts
            for channel in part.channels.values()
        }
    except _FAULTS as error:
        raise damaged(name) from error


def read_frame(data: bytes, name: str) -> np.ndarray:
    """Decode the image in an EXR file as it looks on an sRGB display.

    EXR holds linear light, with premultiplied alpha. The frame has the transfer curve of sRGB
    (IEC 61966-2-1) and straight alpha; light beyond 0 to 1 is clipped. Pixels outside the stored
    window are black and transparent.

    Returns:
        (H, W, 3) RGB or (H, W, 4) RGBA, float32 in [0, 1].

    Raises:
        VSRError: the file is damaged, has no image or several, or contains NaN.
    """
    header = read_header(data, name)
    layer = _colour_layer(header.channels, name)
    pixels = read_channels(data, name)
    components = "RGBA" if f"{layer}A" in pixels else "RGB"
    if any(f"{layer}{component}" not in pixels for component in components):
        raise damaged(name)
    stored = np.stack([pixels[f"{layer}{component}"] for component in components], -1).astype(
        np.float32
    )
    if np.isnan(stored).any():
        raise VSRError(f"{name} has pixels that are NaN: render the frame again, or replace them.")
    linear = _placed(stored, header)
    if components == "RGBA":
        alpha = np.clip(linear[..., 3:], 0, 1)
        linear = np.concatenate([linear[..., :3] / np.where(alpha > 0, alpha, 1), alpha], -1)
    linear = np.clip(linear, 0, 1)
    colour = linear[..., :3]
    curved = np.where(colour <= 0.0031308, 12.92 * colour, 1.055 * colour ** (1 / 2.4) - 0.055)
    return np.concatenate([curved, linear[..., 3:]], -1, dtype=np.float32)


def summary(channels: Sequence[str]) -> str:
    """Format channel names compactly for an error message: `ViewLayer.Combined.A/B/G/R, Z`."""
    split = sorted(channel.rpartition(".")[::2] for channel in channels)
    groups = [
        (layer, "/".join(component for _, component in group))
        for layer, group in groupby(split, key=lambda pair: pair[0])
    ]
    return (
        ", ".join(f"{layer}.{components}" if layer else components for layer, components in groups)
        or "none"
    )


def damaged(name: str) -> VSRError:
    return VSRError(
        f"{name} is damaged or cut short, or not what its suffix says: copy or export it again."
    )


def too_large(name: str) -> VSRError:
    return VSRError(
        f"{name} claims to hold more than {MAX_BYTES / 2**30:g} GiB: "
        "it is damaged, or has to be exported with fewer layers."
    )


def _colour_layer(channels: Sequence[str], name: str) -> str:
    """The name prefix of the image's R, G and B channels: `ViewLayer.Combined.` or empty."""
    layers = [
        channel[:-1]
        for channel in channels
        if channel.rpartition(".")[2] == "R"
        and channel[:-2].rpartition(".")[2].lower() in _COLOUR_LAYERS
        and {f"{channel[:-1]}G", f"{channel[:-1]}B"} <= set(channels)
    ]
    if not layers:
        raise VSRError(
            f"{name} has no channels R, G and B, only {summary(channels)}: export the image too."
        )
    if len(layers) > 1 and "" not in layers:
        raise VSRError(
            f"{name} has several images, {layers[0]}R/G/B and {layers[1]}R/G/B: "
            "export one layer alone."
        )
    return "" if "" in layers else layers[0]


def _placed(stored: np.ndarray, header: Header) -> np.ndarray:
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

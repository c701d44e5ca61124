"""Decodes the files of side information: PNG, NumPy's NPY and Middlebury's `.flo`."""

from __future__ import annotations

import io
import tokenize

import cv2
import numpy as np

from pipelines.clips.video.images import read_header
from pipelines.support.errors import VSRError

FLO_TAG = b"PIEH"
"""The first bytes of Middlebury's format for flow (vision.middlebury.edu/flow/data)."""

_FLO_HEADER_BYTES = 12
_UNKNOWN_FLOW = 1e9
"""In a `.flo` file, a larger magnitude means that the flow is unknown."""


def decode(data: bytes, name: str) -> np.ndarray:
    """Decode the bytes of a file, whose `name` ends in `.png`, `.npy` or `.flo`.

    Returns:
        For a PNG file, (H, W) grey or (H, W, C) RGB or RGBA, uint8 or uint16 as in the file. For a
        `.flo` file, (H, W, 2) float32 with NaN where the flow is unknown. For NPY, the saved array.

    Raises:
        VSRError: the file is damaged, or of another format. NPY files with pickled objects count as
            that, since loading them would run code.
    """
    if name.lower().endswith(".npy"):
        return _decode_npy(data, name)
    if name.lower().endswith(".flo"):
        return _decode_flo(data, name)
    return _decode_png(data, name)


def _decode_png(data: bytes, name: str) -> np.ndarray:
    read_header(data, name, deep=True)  # refuses other formats and absurd sizes
    pixels = cv2.imdecode(np.frombuffer(data, np.uint8), cv2.IMREAD_UNCHANGED)
    if pixels is None:
        raise VSRError(f"{name} is truncated or damaged: save it again.")
    if pixels.ndim == 2:
        return pixels
    return cv2.cvtColor(pixels, cv2.COLOR_BGR2RGB if pixels.shape[2] == 3 else cv2.COLOR_BGRA2RGBA)


def _decode_npy(data: bytes, name: str) -> np.ndarray:
    try:
        array: np.ndarray = np.lib.format.read_array(io.BytesIO(data), allow_pickle=False)
    except (ValueError, MemoryError, tokenize.TokenError) as error:
        raise VSRError(
            f"{name} is no complete NPY file of numbers ({error}): save it again with `numpy.save`."
        ) from error
    return array


def _decode_flo(data: bytes, name: str) -> np.ndarray:
    if len(data) >= _FLO_HEADER_BYTES and data.startswith(FLO_TAG):
        width, height = np.frombuffer(data, "<i4", count=2, offset=len(FLO_TAG)).tolist()
        if min(width, height) > 0 and len(data) == _FLO_HEADER_BYTES + 8 * width * height:
            flow = np.frombuffer(data, "<f4", offset=_FLO_HEADER_BYTES).reshape(height, width, 2)
            return np.where(np.abs(flow) > _UNKNOWN_FLOW, np.float32("nan"), flow)
    raise VSRError(f"{name} is no complete `.flo` file of Middlebury's format: save it again.")

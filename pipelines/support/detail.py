"""Recognises flat frames: ground truth without any detail that a method could restore.

On such a frame, as on a black one before a fade-in, PSNR only measures rounding. Bicubic scores
100 dB there, and a good network 50, which would outweigh all other frames of a clip.
"""

from __future__ import annotations

import cv2
import numpy as np

LEAST_DETAIL = 0.5
"""The RMS error in 8-bit levels below which a frame is flat. It equals a PSNR of 54 dB."""

_SCALE = 4
_BAND = 32 * _SCALE
"""Rows in the middle of a tall frame that are examined before the whole."""


def is_flat(frame: np.ndarray) -> bool:
    """Whether a frame (H, W, 3) uint8 RGB has no detail.

    It has none if its luma changes by less than `LEAST_DETAIL` when it is downscaled by 4 and
    upscaled again.
    """
    height, width = frame.shape[:2]
    limit = LEAST_DETAIL**2 * height * width
    # Most frames exceed the limit in a band alone. Its blocks are those of the whole frame.
    if height % _SCALE == 0 and height > 2 * _BAND:
        top = (height - _BAND) // (2 * _SCALE) * _SCALE
        if _lost(frame[top : top + _BAND], np.s_[_SCALE:-_SCALE]) >= limit:
            return False
    return _lost(frame, np.s_[:]) < limit


def _lost(frame: np.ndarray, rows: slice) -> float:
    """The summed squared change of the luma in some rows, after downscaling and upscaling."""
    luma = cv2.cvtColor(frame.astype(np.float32), cv2.COLOR_RGB2GRAY)
    height, width = luma.shape
    size = max(1, width // _SCALE), max(1, height // _SCALE)
    small = cv2.resize(luma, size, interpolation=cv2.INTER_AREA)
    smooth = cv2.resize(small, (width, height), interpolation=cv2.INTER_LINEAR)
    return cv2.norm(luma[rows], smooth[rows], cv2.NORM_L2SQR)

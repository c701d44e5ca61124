"""Luma and PSNR of frames in 8-bit levels.

Trainings choose weights by them. They are not in `pipelines.evaluation.metrics`, so that an edit of another
metric leaves trainings up to date.
"""

from __future__ import annotations

import cv2
import numpy as np

PEAK = 255.0
PSNR_CAP = 100.0
"""The PSNR in dB of a frame that equals the ground truth. Its PSNR would be infinite, and so would
the mean of the clip."""

_TO_LUMA = np.array([[65.481 / 255, 128.553 / 255, 24.966 / 255, 16]])
_PIXELS = 2**14
"""So many are converted at a time, which then stay in the processor's cache."""


def luma(rgb: np.ndarray) -> np.ndarray:
    """Luma (Y) of ITU-R BT.601 in limited range, 16 to 235, not rounded.

    Args:
        rgb: (H, W, 3) uint8.

    Returns:
        (H, W) float64.
    """
    pixels = rgb.reshape(1, -1, 3)
    out = np.empty(pixels.shape[:2])
    for first in range(0, out.size, _PIXELS):
        part = np.s_[:, first : first + _PIXELS]
        out[part] = cv2.transform(pixels[part].astype(np.float64), _TO_LUMA)
    return out.reshape(rgb.shape[:-1])


def psnr(restored: np.ndarray, truth: np.ndarray) -> float:
    """Peak signal-to-noise ratio in dB, at most `PSNR_CAP`.

    It is computed from the mean squared error over all pixels and channels.
    """
    one, other = (np.asarray(frame, np.float64).reshape(1, -1) for frame in (restored, truth))
    error = cv2.norm(one, other, cv2.NORM_L2SQR) / truth.size
    return PSNR_CAP if error == 0 else min(PSNR_CAP, float(10 * np.log10(PEAK**2 / error)))

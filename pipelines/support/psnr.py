"""Luma and PSNR of frames in 8-bit levels.

Trainings choose weights by them. They are not in `pipelines.evaluation.metrics`, so that an edit of another
metric leaves trainings up to date.
"""

from __future__ import annotations

import numpy as np

PEAK = 255.0
PSNR_CAP = 100.0
"""The PSNR in dB of a frame that equals the ground truth. Its PSNR would be infinite, and so would
the mean of the clip."""


def luma(rgb: np.ndarray) -> np.ndarray:
    """Luma (Y) of ITU-R BT.601 in limited range, 16 to 235, not rounded.

    Args:
        rgb: (H, W, 3) uint8.

    Returns:
        (H, W) float64.
    """
    return 16 + rgb.astype(np.float64) @ (np.array([65.481, 128.553, 24.966]) / 255)


def psnr(restored: np.ndarray, truth: np.ndarray) -> float:
    """Peak signal-to-noise ratio in dB, at most `PSNR_CAP`.

    It is computed from the mean squared error over all pixels and channels.
    """
    error = np.mean(np.square(restored - truth))
    return PSNR_CAP if error == 0 else min(PSNR_CAP, float(10 * np.log10(PEAK**2 / error)))

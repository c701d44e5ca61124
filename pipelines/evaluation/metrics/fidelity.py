"""PSNR, SSIM and MS-SSIM as computed in the super-resolution literature.

Frames are float64 in 8-bit levels, (H, W) for luma or (H, W, 3) for RGB. Restored frames have
already been rounded to 8 bits, see `levels.quantise`.
"""

from __future__ import annotations

import cv2
import numpy as np

from pipelines.evaluation.metrics.framewise import Framewise
from pipelines.evaluation.metrics.metric import Metric
from pipelines.support.psnr import PEAK, PSNR_CAP, psnr

WINDOW = 11
"""Side length of the Gaussian window of SSIM, pixels."""
SIGMA = 1.5
"""Standard deviation of that window, pixels."""
EXPONENTS = (0.0448, 0.2856, 0.3001, 0.2363, 0.1333)
"""Weights of the scales of MS-SSIM, from fine to coarse."""


def ssim(restored: np.ndarray, truth: np.ndarray) -> float:
    """Mean structural similarity (SSIM) over all channels and all windows inside the frame.

    Source: Wang et al., "Image Quality Assessment: From Error Visibility to Structural Similarity",
    IEEE TIP 13(4), 2004, eq. (13), with a Gaussian window of 11x11 pixels and sigma 1.5, K1 = 0.01
    and K2 = 0.03 as there.
    """
    luminance, contrast_structure = _similarity(restored, truth)
    return float(np.mean(luminance * contrast_structure))


def ms_ssim(restored: np.ndarray, truth: np.ndarray) -> float:
    """Multi-scale structural similarity (MS-SSIM) over five scales, halving the size each time.

    Contrast and structure are compared at every scale, luminance only at the coarsest. Each term is
    averaged over pixels and channels before its exponent is applied; a negative mean counts as 0.
    Between scales, 2x2 pixels are averaged, without an odd last row or column. As in the authors'
    code, windows stay inside the frame. Other implementations differ slightly: torchmetrics mirrors
    the frame at the coarsest scale, and pytorch-msssim applies the exponents per channel.

    Source: Wang, Simoncelli and Bovik, "Multi-scale Structural Similarity for Image Quality
    Assessment", Asilomar 2003, eq. (7) with the exponents of Sec. 3.2.
    """
    value = 1.0
    for scale, exponent in enumerate(EXPONENTS, start=1):
        luminance, contrast_structure = _similarity(restored, truth)
        term = contrast_structure if scale < len(EXPONENTS) else luminance * contrast_structure
        value *= max(0.0, float(np.mean(term))) ** exponent
        restored, truth = _halve(restored), _halve(truth)
    return value


def _similarity(restored: np.ndarray, truth: np.ndarray) -> tuple[np.ndarray, np.ndarray]:
    """Return SSIM's luminance map, and the product of its contrast and structure maps.

    Source: Wang et al., 2004, eqs. (6), (9), (10).
    """
    c1, c2 = (0.01 * PEAK) ** 2, (0.03 * PEAK) ** 2
    mean_x, mean_y = _blur(restored), _blur(truth)
    square, product = mean_x**2 + mean_y**2, mean_x * mean_y
    # Only the sum of both variances is needed, so one blur of the sum of squares is enough.
    variances = _blur(restored**2 + truth**2) - square
    covariance = _blur(restored * truth) - product
    return (2 * product + c1) / (square + c1), (2 * covariance + c2) / (variances + c2)


def _blur(frame: np.ndarray) -> np.ndarray:
    """Mean under the Gaussian window, at all positions where the window lies inside the frame."""
    kernel = cv2.getGaussianKernel(WINDOW, SIGMA, cv2.CV_64F)
    margin = WINDOW // 2
    return cv2.sepFilter2D(frame, cv2.CV_64F, kernel, kernel)[margin:-margin, margin:-margin]


def _halve(frame: np.ndarray) -> np.ndarray:
    """Halve a frame's size by averaging 2x2 pixels; an odd last row or column is dropped."""
    height, width = (side // 2 * 2 for side in frame.shape[:2])
    rows = (frame[0:height:2] + frame[1:height:2]) / 2
    return (rows[:, 0:width:2] + rows[:, 1:width:2]) / 2


METRICS = (
    Metric(
        name="psnr",
        label="PSNR",
        unit="dB",
        decimals=2,
        higher_is_better=True,
        low=0.0,
        high=PSNR_CAP,
        channel="protocol",
        reference=True,
        licence="Apache-2.0",
        source="mean squared error of 8-bit values against a peak of 255; frames equal to the "
        "ground truth count as 100 dB",
        build=lambda device: Framewise(psnr),
    ),
    Metric(
        name="ssim",
        label="SSIM",
        unit="",
        decimals=4,
        higher_is_better=True,
        low=-1.0,
        high=1.0,
        channel="protocol",
        reference=True,
        licence="Apache-2.0",
        source="Wang et al., IEEE TIP 13(4), 2004",
        build=lambda device: Framewise(ssim),
        smallest=WINDOW,
    ),
    Metric(
        name="ms_ssim",
        label="MS-SSIM",
        unit="",
        decimals=4,
        higher_is_better=True,
        low=0.0,
        high=1.0,
        channel="protocol",
        reference=True,
        licence="Apache-2.0",
        source="Wang, Simoncelli and Bovik, Asilomar 2003",
        build=lambda device: Framewise(ms_ssim),
        smallest=WINDOW * 2 ** (len(EXPONENTS) - 1),
    ),
)

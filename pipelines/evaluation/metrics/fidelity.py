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
STRIP = 96
"""Rows of windows that are compared at a time, so that they stay in the processor's cache."""

_MARGIN = WINDOW // 2
_KERNEL = cv2.getGaussianKernel(WINDOW, SIGMA, cv2.CV_32F)


def ssim(restored: np.ndarray, truth: np.ndarray) -> float:
    """Mean structural similarity (SSIM) over all channels and all windows inside the frame.

    Source: Wang et al., "Image Quality Assessment: From Error Visibility to Structural Similarity",
    IEEE TIP 13(4), 2004, eq. (13), with a Gaussian window of 11x11 pixels and sigma 1.5, K1 = 0.01
    and K2 = 0.03 as there.
    """
    return _mean_similarity(restored, truth)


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
        term = _mean_similarity(restored, truth, luminance=scale == len(EXPONENTS))
        value *= max(0.0, term) ** exponent
        restored, truth = _halve(restored), _halve(truth)
    return value


def _mean_similarity(restored: np.ndarray, truth: np.ndarray, luminance: bool = True) -> float:
    """Return the mean product of SSIM's maps of contrast, structure and, if asked for, luminance."""
    loss, count = 0.0, 0
    for top in range(0, len(truth) - WINDOW + 1, STRIP):
        rows = slice(top, top + STRIP + WINDOW - 1)
        lost = _dissimilarity(restored[rows], truth[rows], luminance)
        loss, count = loss + float(lost.sum()), count + lost.size
    return 1 - loss / count


def _dissimilarity(restored: np.ndarray, truth: np.ndarray, luminance: bool) -> np.ndarray:
    """Return 1 minus the map that `_mean_similarity` averages.

    With the sum s and the difference d of the frames, luminance is 1 - 2 μd² / (μs² + μd² + 2 C1),
    and contrast times structure is 1 - 2 σd² / (σs² + σd² + 2 C2). In this form float32 suffices:
    what it loses of the large σs² counts only as much as the frames differ.

    Source: Wang et al., 2004, eqs. (6), (9), (10).
    """
    c1, c2 = (0.01 * PEAK) ** 2, (0.03 * PEAK) ** 2
    square_s, variance_s = _moments(restored, truth, sign=1)
    square_d, variance_d = _moments(restored, truth, sign=-1)
    lost = _twice_the_share(variance_d, variance_s, 2 * c2)
    if luminance:
        cv2.accumulateProduct(_twice_the_share(square_d, square_s, 2 * c1), 1 - lost, lost)
    # Cropped last, because operations on whole rows are faster.
    return lost[_MARGIN:-_MARGIN, _MARGIN:-_MARGIN]


def _twice_the_share(part: np.ndarray, rest: np.ndarray, constant: float) -> np.ndarray:
    """Return 2 part / (part + rest + constant), in the memory of `rest`."""
    cv2.addWeighted(part, 0.5, rest, 0.5, constant / 2, dst=rest)
    return np.asarray(np.divide(part, rest, out=rest))


def _moments(restored: np.ndarray, truth: np.ndarray, sign: int) -> tuple[np.ndarray, np.ndarray]:
    """Return the squared mean and the variance of `restored + sign * truth` around every pixel."""
    # Values near 0 lose fewer digits of their variance in float32.
    sparse = np.s_[::WINDOW, ::WINDOW]
    centre = float(restored[sparse].mean() + sign * truth[sparse].mean())
    centred = cv2.addWeighted(restored, 1, truth, sign, -centre, dtype=cv2.CV_32F)
    mean: np.ndarray = cv2.sepFilter2D(centred, -1, _KERNEL, _KERNEL)
    variance = cv2.sepFilter2D(np.square(centred, out=centred), -1, _KERNEL, _KERNEL)
    variance -= np.square(mean, out=centred)
    mean += centre
    return np.square(mean, out=mean), variance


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

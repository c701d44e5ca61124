"""NIQE, a no-reference metric: how far a frame's statistics are from those of sharp photos.

There are two variants, which give different values for the same frame because they convert it to
grey differently:

============= =====================================================================
metric        grey value, rounded to 8 bits
============= =====================================================================
`niqe`        BT.601 luma in limited range, 16 to 235, as in BasicSR and papers based on it
`niqe_matlab` BT.601 luma in full range, MATLAB's `rgb2gray`, as in the authors' release
============= =====================================================================

The rest is common to both. Blocks have 96x96 pixels and do not overlap; the remainder of the frame
at the right and bottom is ignored. The 7x7 window replicates the border. The second scale has half
the resolution, by MATLAB's antialiased bicubic, neither rounded nor clipped; older versions of
BasicSR used OpenCV's bilinear, without antialiasing, and give other values. All blocks count: only
the pristine model was made from a selection of the sharpest ones.

Source: Mittal, Soundararajan and Bovik, "Making a 'Completely Blind' Image Quality Analyzer", IEEE
Signal Processing Letters 20(3), 2013. The pristine model is the authors', as BasicSR publishes it.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from functools import lru_cache, partial
from typing import Any

import cv2
import numpy as np

from pipelines import weights
from pipelines.evaluation.metrics.framewise import Framewise
from pipelines.evaluation.metrics.metric import Metric
from pipelines.support.errors import VSRError

BLOCK = 96
NEIGHBOURS = ((0, 1), (1, 0), (1, 1), (1, -1))
"""Offsets (rows, columns) of the neighbours that a coefficient is multiplied with.

They are horizontal, vertical, and along both diagonals.
"""


@dataclass(frozen=True)
class Pristine:
    """NIQE's pristine model: the feature statistics of sharp photographs."""

    mean: np.ndarray
    """Mean of the features of their blocks, (36,)."""
    covariance: np.ndarray
    """Covariance of the same features, (36, 36)."""
    window: np.ndarray
    """The 7x7 Gaussian window for local means."""


def niqe(grey: np.ndarray, pristine: Pristine) -> float:
    """Return a frame's NIQE, its distance from the pristine model (eq. 10); lower is better.

    Args:
        grey: (H, W) float64 in 8-bit levels.
        pristine: the model.

    Raises:
        VSRError: fewer than two blocks have texture, so there is no covariance.
    """
    height, width = (side // BLOCK * BLOCK for side in grey.shape)
    plane = grey[:height, :width]
    block_features = np.concatenate(
        [
            features(plane, pristine.window, BLOCK),
            features(_half_size(plane), pristine.window, BLOCK // 2),
        ],
        axis=1,
    )
    defined = block_features[np.isfinite(block_features).all(axis=1)]
    if len(defined) < 2:
        raise VSRError(
            f"NIQE needs two blocks of {BLOCK}x{BLOCK} pixels with texture, but the frame has "
            f"{len(defined)}: leave niqe out."
        )
    # Some features of a flat block are undefined. The others count in the mean, as with MATLAB's
    # `nanmean` and `nancov`.
    difference = pristine.mean - np.nanmean(
        np.where(np.isfinite(block_features), block_features, np.nan), axis=0
    )
    pooled = (pristine.covariance + np.cov(defined, rowvar=False)) / 2
    return float(np.sqrt(difference @ np.linalg.pinv(pooled, hermitian=True) @ difference))


def features(plane: np.ndarray, window: np.ndarray, side: int) -> np.ndarray:
    """Compute the 18 NIQE features of every block of a plane, at one scale.

    They are the shape and scale of the distribution of normalised coefficients (eq. 1), and for
    each direction the shape, mean and both scales of the products of neighbouring coefficients
    (eqs. 7, 8).

    Args:
        plane: (H, W), multiples of `side`.
        window: weights of the local mean and deviation, which sum to 1.
        side: side length of a block, pixels.

    Returns:
        (blocks, 18); not finite for flat blocks.
    """
    height, width = plane.shape
    coefficients = (
        _normalise(plane, window).reshape(height // side, side, width // side, side).swapaxes(1, 2)
    )
    blocks = coefficients.reshape(-1, side, side)
    shape, left, right = fit(blocks)
    columns = [shape, (left + right) / 2]
    for neighbour in NEIGHBOURS:
        # Blocks wrap around at their borders, as in the authors' release.
        shape, left, right = fit(blocks * np.roll(blocks, neighbour, axis=(1, 2)))
        mean = (right - left) * _gamma(2 / shape) / _gamma(1 / shape)
        columns += [shape, mean, left, right]
    return np.stack(columns, axis=1)


def fit(blocks: np.ndarray) -> tuple[np.ndarray, np.ndarray, np.ndarray]:
    """Fit an asymmetric generalised Gaussian to every block by matching moments.

    The shape parameter is the best of 0.2, 0.201, … 10.

    Source: Lasmar, Stitou and Berthoumieu, "Multiscale Skewed Heavy Tailed Model for Texture
    Analysis", ICIP 2009.

    Args:
        blocks: (B, side, side).

    Returns:
        Shape, left scale and right scale, (B,) each; not finite for a block without negative or
        without positive values.
    """
    with np.errstate(divide="ignore", invalid="ignore"):
        square = np.square(blocks)
        below, above = blocks < 0, blocks > 0
        left = np.sqrt(np.sum(square * below, axis=(1, 2)) / np.sum(below, axis=(1, 2)))
        right = np.sqrt(np.sum(square * above, axis=(1, 2)) / np.sum(above, axis=(1, 2)))
        skew = left / right
        ratio = np.mean(np.abs(blocks), axis=(1, 2)) ** 2 / np.mean(square, axis=(1, 2))
        ratio *= (skew**3 + 1) * (skew + 1) / (skew**2 + 1) ** 2
    shapes, ratios = _shape_table()
    after = np.searchsorted(ratios, ratio).clip(1, len(ratios) - 1)
    nearest = np.where(ratio - ratios[after - 1] <= ratios[after] - ratio, after - 1, after)
    shape = np.where(np.isfinite(ratio), shapes[nearest], np.nan)
    spread = np.sqrt(_gamma(1 / shape) / _gamma(3 / shape))
    return shape, left * spread, right * spread


@lru_cache(maxsize=1)
def _shape_table() -> tuple[np.ndarray, np.ndarray]:
    """Return a lookup table for the shape parameter of a generalised Gaussian.

    It has the shapes in ascending order, and the ratio (E|x|)² / E(x²) for each.
    """
    shapes = np.arange(0.2, 10.001, 0.001)
    return shapes, _gamma(2 / shapes) ** 2 / (_gamma(1 / shapes) * _gamma(3 / shapes))


def _gamma(x: np.ndarray) -> np.ndarray:
    from scipy.special import gamma

    return gamma(x)


def _normalise(plane: np.ndarray, window: np.ndarray) -> np.ndarray:
    """Subtract the local mean, then divide by the local standard deviation plus one (eq. 1)."""
    blur = partial(cv2.filter2D, ddepth=cv2.CV_64F, kernel=window, borderType=cv2.BORDER_REPLICATE)
    mean = blur(plane)
    return (plane - mean) / (np.sqrt(np.abs(blur(np.square(plane)) - np.square(mean))) + 1)


def _half_size(plane: np.ndarray) -> np.ndarray:
    import torch

    from models.common.resize import imresize

    return imresize(torch.from_numpy(np.ascontiguousarray(plane)), 0.5).numpy()


@lru_cache(maxsize=1)
def pristine() -> Pristine:
    """Load the pristine model that NIQE's authors published.

    Raises:
        VSRError: its file is missing or differs from the published one.
    """
    with np.load(weights.resolve("niqe"), allow_pickle=False) as arrays:
        return Pristine(
            arrays["mu_pris_param"][0], arrays["cov_pris_param"], arrays["gaussian_window"]
        )


def niqe_basicsr(restored: np.ndarray, truth: np.ndarray) -> float:
    """NIQE as BasicSR computes it.

    Args:
        restored: (H, W) float64, BT.601 luma in limited range, not rounded.
        truth: ignored.
    """
    return niqe(restored.round(), pristine())


def niqe_matlab(restored: np.ndarray, truth: np.ndarray) -> float:
    """NIQE as the authors' MATLAB release computes it.

    Args:
        restored: (H, W, 3) float64 RGB in 8-bit levels.
        truth: ignored.
    """
    # The first row of the inverse YIQ matrix, as in `rgb2gray`.
    grey = (
        restored
        @ np.linalg.inv(np.array([[1, 0.956, 0.621], [1, -0.272, -0.647], [1, -1.106, 1.703]]))[0]
    )
    return niqe(np.floor(grey + 0.5), pristine())


def _build(function: Callable[[np.ndarray, np.ndarray], float], device: str) -> Framewise:
    pristine()  # fails before the first frame if the model is missing
    return Framewise(function)


_SHARED: dict[str, Any] = {
    "unit": "",
    "decimals": 3,
    "higher_is_better": False,
    "low": 0.0,
    "high": float("inf"),
    "reference": False,
    "licence": "Apache-2.0",
    "weights": ("niqe",),
    "smallest": BLOCK,
}

METRICS = (
    Metric(
        name="niqe",
        label="NIQE",
        channel="luma",
        source="Mittal, Soundararajan and Bovik, IEEE SPL 20(3), 2013, on luma as in BasicSR",
        build=partial(_build, niqe_basicsr),
        **_SHARED,
    ),
    Metric(
        name="niqe_matlab",
        label="NIQE (MATLAB)",
        channel="rgb",
        source="Mittal, Soundararajan and Bovik, IEEE SPL 20(3), 2013, on grey as in MATLAB's "
        "rgb2gray",
        build=partial(_build, niqe_matlab),
        **_SHARED,
    ),
)

"""Estimates the blur, noise and upscaling of a clip with a small network.

The network is trained on degraded images (`benchmarks/quality/train_estimator.py`). Its input is
the principal components of patch spectra (`spectra.py`). It predicts the log covariance of the blur
kernel, the log standard deviation of the noise and the upscaling factor, each with its own
uncertainty (Nix and Weigend, "Estimating the Mean and Variance of the Target Probability
Distribution", ICNN 1994). Predictions are averaged over four views of the clip, mirrored and
transposed.
"""

from __future__ import annotations

import math
from collections.abc import Mapping
from dataclasses import dataclass
from functools import lru_cache
from pathlib import Path

import numpy as np
from safetensors.numpy import load_file
from scipy.special import expit

from pipelines.degradations.estimation.estimate import Estimate, Unknown
from pipelines.degradations.estimation.spectra import features, mirrored, transposed

FILE = Path(__file__).with_name("estimator.safetensors")

QUIET = 0.3
"""Levels added to the noise's standard deviation before its logarithm is taken.

They are about the error of rounding to 8 bits.
"""

COLOUR = 0.668
"""The standard deviation in luma of independent unit noise in each RGB channel.

It is the norm of BT.601's weights.
"""

NINETY = 1.645
"""Half-width of the interval that covers 90 % of a normal distribution, in standard deviations."""


@dataclass(frozen=True)
class Found:
    """The estimator's predictions: a mean and a standard deviation for each of five values.

    The values are the entries xx, yy and xy of the blur kernel's log covariance (in pixels of the
    clip), the log standard deviation of the noise, and the upscaling factor.
    """

    mean: np.ndarray
    deviation: np.ndarray


@lru_cache
def _weights() -> dict[str, np.ndarray]:
    return {name: value.astype(np.float64) for name, value in load_file(FILE).items()}


def estimate(
    measured: np.ndarray, crf: float | None, weights: Mapping[str, np.ndarray] | None = None
) -> Found:
    """Predict a clip's blur, noise and upscaling factor from its patch spectra.

    Args:
        measured: see `spectra.spectra`.
        crf: x264's rate factor of the stream, None if there is none.
        weights: parameters of the network; by default the shipped ones.
    """
    views = (measured, mirrored(measured), transposed(measured), transposed(mirrored(measured)))
    rows = np.stack([features(view, crf) for view in views])
    weights = _weights() if weights is None else weights
    means, variances = [], []
    for member in range(int(weights["members"])):
        out = (rows - weights["centre"]) @ weights["project"]
        for layer in range(2):
            out = out @ weights[f"{member}.{layer}.weight"].T + weights[f"{member}.{layer}.bias"]
            out = out * expit(out)
        out = out @ weights[f"{member}.2.weight"].T + weights[f"{member}.2.bias"]
        mean, spread = out[:, :5], np.exp(np.clip(out[:, 5:], -9, 6))
        for view in range(4):
            xx, yy, xy, *rest = mean[view]
            xy = -xy if view in (1, 3) else xy  # mirroring flips the sign of the covariance
            xx, yy = (yy, xx) if view in (2, 3) else (xx, yy)
            sx, sy, *others = spread[view]
            sx, sy = (sy, sx) if view in (2, 3) else (sx, sy)
            means.append([xx, yy, xy, *rest])
            variances.append([sx, sy, *others])
    mean = np.mean(means, 0)
    return Found(mean, weights["calibration"] * np.sqrt(np.mean(variances, 0) + np.var(means, 0)))


def axes(covariance: np.ndarray) -> tuple[float, float, float]:
    """Convert a kernel's log covariance (xx, yy, xy) to the Gaussian's σ_x, σ_y and angle θ.

    σ_x is the larger standard deviation, and θ lies in (-π/2, π/2].
    """
    xx, yy, xy = covariance
    values, vectors = np.linalg.eigh(np.array([[xx, xy], [xy, yy]]))
    theta = math.atan2(vectors[1, 1], vectors[0, 1])
    if theta > math.pi / 2:
        theta -= math.pi
    elif theta <= -math.pi / 2:
        theta += math.pi
    return math.exp(values[1] / 2), math.exp(values[0] / 2), theta


def blur(found: Found) -> dict[str, Estimate | Unknown]:
    """Return the predicted blur as an anisotropic Gaussian, with 90 % intervals.

    `sigma_x` and `sigma_y` are in pixels of the clip. `theta` is in radians, or `Unknown` for a
    nearly round kernel.
    """
    sigma_x, sigma_y, theta = axes(found.mean[:3])
    spread = math.exp(NINETY * float(found.deviation[:2].mean()) / 2)
    anisotropy = 2 * math.log(sigma_x / sigma_y)
    # The direction follows from the difference of the axes. It is undetermined once the uncertainty
    # of xy is as large as that difference.
    angle_error = math.inf if anisotropy < 1e-9 else NINETY * float(found.deviation[2]) / anisotropy
    direction: Estimate | Unknown = Estimate(theta, theta - angle_error, theta + angle_error)
    if angle_error > math.pi / 4:
        direction = Unknown("the kernel is too round to have a direction")
    return {
        "sigma_x": Estimate(sigma_x, sigma_x / spread, sigma_x * spread),
        "sigma_y": Estimate(sigma_y, sigma_y / spread, sigma_y * spread),
        "theta": direction,
    }


def noise(found: Found) -> Estimate:
    """Return the predicted standard deviation of the noise in luma, in 8-bit levels."""
    mean, spread = found.mean[3], NINETY * found.deviation[3]
    value, low, high = (
        max(0.0, math.exp(level) - QUIET) for level in (mean, mean - spread, mean + spread)
    )
    return Estimate(value, low, high)


def enlarged(found: Found) -> Estimate:
    """Return the predicted factor by which the clip was upscaled, at least 1."""
    spread = NINETY * float(found.deviation[4])
    value = float(found.mean[4])
    return Estimate(max(1.0, value), max(1.0, value - spread), max(1.0, value + spread))

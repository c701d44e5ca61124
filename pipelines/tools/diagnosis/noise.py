"""Classifies noise as shot or Gaussian, and as equal in all channels or independent.

The variance of shot noise grows with the brightness; that of Gaussian noise does not.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

import numpy as np

from pipelines.degradations.estimation.estimate import Unknown
from pipelines.degradations.estimation.spectra import SIDE, luma, patches, power

BINS = 10
"""Number of bins that patches are sorted into by their mean level."""

HIGH = 0.3
"""Frequency in cycles per pixel above which the spectrum of a flat patch is noise."""


_FREQUENCY = np.fft.fftfreq(SIDE)
_HIGH = np.hypot(_FREQUENCY[:, None], _FREQUENCY) > HIGH


@dataclass(frozen=True)
class Patches:
    """The mean `level` and the high-frequency `power` of each patch, (N,) each."""

    level: np.ndarray
    power: np.ndarray


def measured(planes: Sequence[np.ndarray]) -> Patches:
    """Return the mean level and high-frequency power of each patch of some (H, W) planes.

    The planes are in 8-bit levels.
    """
    blocks = np.concatenate([patches(plane) for plane in planes] or [np.empty((0, SIDE, SIDE))])
    level = blocks.mean((1, 2))
    return Patches(level, power(blocks - level[:, None, None])[:, _HIGH].mean(1))


def of_luma(frames: Sequence[np.ndarray]) -> Patches:
    """Return the mean level and high-frequency power of the luma patches of (H, W, 3) frames."""
    return measured([luma(frame) for frame in frames])


def by_level(light: Patches) -> tuple[np.ndarray, np.ndarray]:
    """Return noise variance against brightness, as two arrays: levels and variances.

    Patches are binned by level. Each bin with enough patches gives the mean level and the mean
    high-frequency power of its flattest fifth.
    """
    levels, variance = [], []
    for low in np.linspace(0, 255, BINS + 1)[:-1]:
        inside = (light.level >= low) & (light.level < low + 255 / BINS)
        if inside.sum() < 25:
            continue
        flat = np.argsort(light.power[inside])[: max(5, int(inside.sum() / 5))]
        levels.append(light.level[inside][flat].mean())
        variance.append(light.power[inside][flat].mean())
    return np.array(levels), np.array(variance)


def kind(light: Patches, sigma: float) -> str | Unknown:
    """Classify noise of `sigma` levels as `gaussian` or `shot`, from the luma patches `light`.

    Gaussian noise has the same variance everywhere, shot noise a variance proportional to the
    level. The model that leaves the smaller residual of the log variance wins.
    """
    if sigma < 1:
        return Unknown("there is too little noise to determine its kind")
    level, variance = by_level(light)
    if len(level) < 3 or level.max() < 2 * level.min():
        return Unknown("flat patches cover too few levels")
    log_variance = np.log(variance)
    flat, rising = log_variance - log_variance.mean(), log_variance - np.log(level + 1)
    rising -= rising.mean()
    ratio = float((flat**2).mean() / max((rising**2).mean(), 1e-9))
    if 0.67 < ratio < 1.5:
        return Unknown("its variance lies between that of shot noise and Gaussian noise")
    return "shot" if ratio > 1 else "gaussian"


def shot_sigma(light: Patches) -> float:
    """Estimate the standard deviation of shot noise in luma at the patches' mean level.

    The variance is assumed to be proportional to the level.
    """
    level, variance = by_level(light)
    return float(np.sqrt(np.median(variance / (level + 1)) * light.level.mean()))


def grey(light: Patches, frames: Sequence[np.ndarray]) -> bool:
    """Whether the noise of frames, (H, W, 3) RGB, is the same in all channels.

    Such noise cancels in the difference of two channels, which is compared with the luma patches
    `light`.
    """
    difference = measured(
        [frame[..., 0].astype(np.float32) - frame[..., 1] + 128 for frame in frames]
    )
    # With independent channels the difference has 2 times the variance of one channel, and luma
    # 0.45 times.
    return _flattest(difference) < _flattest(light)


def _flattest(seen: Patches) -> float:
    """The 10th percentile of the patches' power; 0 for too few patches."""
    return float(np.quantile(seen.power, 0.1)) if len(seen.power) >= 20 else 0.0

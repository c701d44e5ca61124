"""Estimates the kind of noise: shot noise, whose variance grows with the level, or Gaussian; the same in all channels or not."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

import numpy as np

from pipelines.diagnosis.estimate import Unknown
from pipelines.diagnosis.spectra import SIDE, luma, patches, power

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
    """Measure the patches of planes, (H, W) in 8-bit levels."""
    found = np.concatenate([patches(plane) for plane in planes] or [np.empty((0, SIDE, SIDE))])
    level = found.mean((1, 2))
    return Patches(level, power(found - level[:, None, None])[:, _HIGH].mean(1))


def of_luma(frames: Sequence[np.ndarray]) -> Patches:
    """Measure the luma patches of frames, (H, W, 3) RGB."""
    return measured([luma(frame) for frame in frames])


def by_level(light: Patches) -> tuple[np.ndarray, np.ndarray]:
    """The mean level and high-frequency power of the flattest fifth of the patches in each bin of levels."""
    at, variance = [], []
    for low in np.linspace(0, 255, BINS + 1)[:-1]:
        inside = (light.level >= low) & (light.level < low + 255 / BINS)
        if inside.sum() < 25:
            continue
        flat = np.argsort(light.power[inside])[: max(5, int(inside.sum() / 5))]
        at.append(light.level[inside][flat].mean())
        variance.append(light.power[inside][flat].mean())
    return np.array(at), np.array(variance)


def kind(light: Patches, sigma: float) -> str | Unknown:
    """The kind of noise, `gaussian` or `shot`, from luma patches with noise of `sigma` levels.

    Gaussian noise has the same variance everywhere, shot noise a variance proportional to the level. The model that leaves the smaller
    residual of the log variance wins.
    """
    if sigma < 1:
        return Unknown("there is too little noise to determine its kind")
    level, variance = by_level(light)
    if len(level) < 3 or level.max() < 2 * level.min():
        return Unknown("flat patches cover too few levels")
    wanted = np.log(variance)
    flat, rising = wanted - wanted.mean(), wanted - np.log(level + 1)
    rising -= rising.mean()
    ratio = float((flat**2).mean() / max((rising**2).mean(), 1e-9))
    if 0.67 < ratio < 1.5:
        return Unknown("its variance lies between that of shot noise and Gaussian noise")
    return "shot" if ratio > 1 else "gaussian"


def shot_sigma(light: Patches) -> float:
    """The deviation of shot noise in luma at the mean level of the patches, where its variance is proportional to the level."""
    level, variance = by_level(light)
    return float(np.sqrt(np.median(variance / (level + 1)) * light.level.mean()))


def grey(light: Patches, frames: Sequence[np.ndarray]) -> bool:
    """Whether the noise of frames, (H, W, 3) RGB, is the same in all channels: it then cancels in the difference of two channels."""
    difference = measured(
        [frame[..., 0].astype(np.float32) - frame[..., 1] + 128 for frame in frames]
    )
    # With independent channels the difference has 2 times the variance of one channel, and luma 0.45 times.
    return _flattest(difference) < _flattest(light)


def _flattest(seen: Patches) -> float:
    """The 10th percentile of the patches' power; 0 for too few patches."""
    return float(np.quantile(seen.power, 0.1)) if len(seen.power) >= 20 else 0.0

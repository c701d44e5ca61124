"""How strongly footage is degraded, in three numbers that can be compared between clips."""

from __future__ import annotations

import math
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace

import numpy as np

from pipelines import params
from pipelines.degradations.draw import all_steps
from pipelines.degradations.estimation import compression, estimator
from pipelines.degradations.estimation.compression import UNCODED
from pipelines.degradations.estimation.spectra import luma, spectra

USUAL = 23
"""The rate factor that stands for compression of unknown strength: x264's default."""

NEAR = 0.5
"""The distance below which two degradations count as near."""

HALF_RATE = 6
"""The increase of the rate factor that halves the bit rate."""


@dataclass(frozen=True)
class Severity:
    """The strength of a clip's blur, noise and compression.

    Attributes:
        blur: geometric mean of the kernel's two deviations, in pixels of the clip.
        noise: deviation of the noise in luma, in 8-bit levels.
        crf: x264's constant rate factor or its equivalent, see `compression`. None if the clip is
            not compressed, or the strength is `unknown`.
        unknown: whether the clip is compressed by an unknown amount.
    """

    blur: float
    noise: float
    crf: float | None
    unknown: bool = False

    def distance(self, other: Severity) -> float:
        """The Euclidean distance to another severity.

        Twice the blur, twice the noise (plus one level) and half the bit rate each count as 1.
        Unknown compression counts as CRF `USUAL` and adds 1, so that it is never near.
        """
        parts = (
            math.log2(self.blur / other.blur),
            math.log2((self.noise + 1) / (other.noise + 1)),
            (self._rate_factor - other._rate_factor) / HALF_RATE,
            float(self.unknown or other.unknown),
        )
        return math.hypot(*parts)

    @property
    def _rate_factor(self) -> float:
        return USUAL if self.unknown else max(self.crf or UNCODED, UNCODED)

    def __str__(self) -> str:
        if self.crf is not None:
            coded = f"CRF {self.crf:g}"
        else:
            coded = "compressed by an unknown amount" if self.unknown else "no compression"
        return f"blur σ {self.blur:.2f} pixels, noise σ {self.noise:.1f} levels, {coded}"


def near(distance: float) -> str:
    """A distance between severities as "near", "fairly far" or "far"."""
    if distance < NEAR:
        return "near"
    return "far" if distance > 1.5 else "fairly far"


def of_frames(frames: Iterable[np.ndarray], crf: float | None) -> Severity | None:
    """Estimate the blur and noise of frames (H, W, 3), uint8 RGB, that have a known CRF.

    Returns None if the frames have too little detail for an estimate.
    """
    measured = spectra(luma(frame) for frame in frames)
    if measured is None:
        return None
    fitted = estimator.estimate(measured, crf)
    across, along, _ = estimator.axes(fitted.mean[:3])
    return Severity(math.sqrt(across * along), estimator.noise(fitted).value, crf)


def of_degraded(frames: Sequence[np.ndarray], steps: Sequence[params.Step]) -> Severity | None:
    """Estimate the severity of LR frames that were produced by the recipe `steps`.

    Blur and noise are estimated as in `of_frames`; None if the frames have too little detail. The
    steps determine the compression, and whether there is any noise: the estimator mistakes fine
    texture for noise.
    """
    severity = (
        of_frames(frames, compression.of_recipe(steps, frames[0].shape[:2])) if frames else None
    )
    noiseless = steps and not any(step.adds_noise for step in all_steps(steps))
    return replace(severity, noise=0.0) if severity and noiseless else severity

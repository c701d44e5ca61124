"""Decides the size of a shot's excerpts: the largest at which they are sharp and clean."""

from __future__ import annotations

from dataclasses import dataclass
from fractions import Fraction

import numpy as np
from scipy.ndimage import median_filter

from pipelines.clips.excerpts import quality
from pipelines.clips.excerpts.thresholds import thresholds
from pipelines.params import Excerpts

SMALLEST = 32
"""The least height and width of an excerpt, in pixels."""

_USUAL_SIDE = 256
_TINY = 3 / 8
"""A picture is tiny under this share of `height`, of the largest video's side and of `_USUAL_SIDE`."""
_JUDGED = 96
"""A picture with a shorter side has too few edges and blocks for its quality to be judged."""
_STEP = 2**-0.25
"""The ratio of the sizes that are tried in turn."""
_STEADY = 5
_SCATTER = 1.15
"""A sample's measures move by up to this factor towards the median of the `_STEADY` around it."""
_MARGIN = 1.05
"""An excerpt that is downscaled for its quality gets this much more than `min_sharpness`."""
_SURE = 1.2
"""Streaks and a codec's artefacts pass for some detail. So a sample needs this much more if it moves
fast, and at a size at which most of its video is soft."""
_FEW_EDGES = 192
_LENIENT = 0.85
"""Up to a side of `_FEW_EDGES`, sharpness varies much with the subject. So such a picture stays as it
is with this share of `min_sharpness`, and never needs `_SURE`."""


@dataclass(frozen=True)
class Limits:
    """The least shorter side of a `picture`, and of an excerpt that is `downscaled` for quality."""

    picture: int
    downscaled: int


def limits(settings: Excerpts, largest: int) -> Limits:
    """The limits in a corpus whose `largest` video has a shorter side of so many pixels."""
    if settings.min_side:
        return Limits(settings.min_side, settings.min_side)
    usual = min(_USUAL_SIDE, settings.height or largest, largest)
    half = (settings.height or _USUAL_SIDE) // 2
    return Limits(max(SMALLEST, round(_TINY * usual)), max(SMALLEST, half))


def scaled(size: tuple[int, int], aspect: Fraction, side: int | None) -> tuple[int, int]:
    """The (height, width) of a picture in square pixels, with a shorter side of at most `side`.

    Nothing is upscaled, so pixels of another `aspect` are made square by shrinking one side.
    """
    rows, columns = size
    if rows > columns * aspect:
        width, height = scaled((columns, rows), 1 / aspect, side)
        return height, width
    height = min(rows, side or rows, round(rows / aspect))
    return height, min(columns, round(columns * aspect * height / rows))


def cropped(size: tuple[int, int], longest: int | None) -> tuple[int, int]:
    """A (height, width) whose longer side is cropped to at most `longest`."""
    height, width = size
    if height > width:
        return min(height, longest or height), width
    return height, min(width, longest or width)


@dataclass(frozen=True)
class Verdict:
    """The shorter `side` of an excerpt, and its worst `measures` at that size.

    `too_large_for` names the measure that rules out a larger size, if one does.
    """

    side: int
    measures: dict[str, float]
    too_large_for: str | None


@dataclass(frozen=True)
class Sizes:
    """How good the samples of a shot are at each size that its excerpts may have.

    Attributes:
        sides: the shorter side of each size, the largest first.
        measures: (samples, sizes, 3), see `quality.MEASURES`.
        fails: the same shape; whether each measure is beyond its threshold.
    """

    sides: list[int]
    measures: np.ndarray
    fails: np.ndarray

    def largest(self, samples: np.ndarray) -> Verdict | None:
        """The largest size at which all these samples are sound; None if there is none."""
        fails = self.fails[samples].any(0)
        if fails.any(1).all():
            return None
        size = int(fails.any(1).argmin())
        sharpness, *flaws = self.measures[samples, size].T
        worst = [round(float(each), 3) for each in (sharpness.min(), *map(np.max, flaws))]
        reason = quality.MEASURES[fails[0].argmax()] if size else None
        return Verdict(self.sides[size], dict(zip(quality.MEASURES, worst, strict=True)), reason)


def sizes(
    measured: np.ndarray,
    is_fast: np.ndarray,
    of_video: np.ndarray,
    own: int,
    settings: Excerpts,
    least: Limits,
) -> Sizes:
    """Judge a shot's samples, whose picture has the shorter side `own`.

    Args:
        measured: (N, 3, LEVELS), from `quality.measure`.
        is_fast: (N,) whether each is in fast motion.
        of_video: (3, LEVELS), the measures that most samples of its video do not exceed.
    """
    # The type of a frame makes its measures vary a little. A jolt or a loss of focus changes more.
    usual = median_filter(measured, _STEADY, mode="mirror", axes=0)
    measured = usual.clip(measured / _SCATTER, measured * _SCATTER)
    full = min(own, settings.height or own)
    sides = [full]
    while sides[-1] > least.downscaled:
        sides.append(max(least.downscaled, 4 * int(sides[-1] * _STEP / 4)))
    measures = np.stack([quality.at_scale(measured, side / own) for side in sides], axis=1)
    sharpness, noise, blockiness = measures.transpose(2, 0, 1)
    at_full, in_doubt = (_LENIENT, 0) if own <= _FEW_EDGES else (1, _SURE)
    bounds = thresholds(settings)
    needed = bounds.min_sharpness * np.where(np.array(sides) < full, _MARGIN, at_full)
    is_mostly_soft = needed > [quality.at_scale(of_video, side / own)[0] for side in sides]
    is_doubtful = is_fast[:, None] | is_mostly_soft
    needed = np.maximum(needed, bounds.min_sharpness * in_doubt * is_doubtful)
    fails = [sharpness < needed, noise > bounds.max_noise, blockiness > bounds.max_blockiness]
    return Sizes(sides, measures, np.stack(fails, axis=-1) & (own >= _JUDGED))

"""Finds fades and dissolves.

A dissolve shows (1 - a) A + a B, where a rises from 0 to 1. Whatever moves in A and B, the variance
of that image is (1 - a)² var A + a² var B + 2 a (1 - a) cov(A, B), which dips halfway. A fade is a
dissolve with a blank image. Every interval of frames is compared with this curve, for three
variances: of the gradient, of the brightness and of the colour. The interval's *fit* is by how much
the curve's misfit is lower than that of a steady change, relative to the curve's. A pan can follow
the curve by chance, so an interval whose change is explained by motion does not count.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

import numpy as np

SURE = 0.6
"""An interval with a higher fit is a transition, unless a better one overlaps it."""
DOUBTFUL = 0.3
"""Wild motion reaches this fit, but so does a dissolve between two shots with such motion."""

_LENGTHS = (3, 4, 5, 6, 7, 8, 10, 12, 14, 16, 19, 22, 25, 29, 33, 37, 43, 49, 56, 64, 73, 84, 97, 120)  # fmt: skip
"""The distances, in frames, between the two ends of the intervals that are tried."""
_POINTS = 8
"""An interval is compared with the curve in at most this many steps."""
_FLOORS = np.array([2.0, 10.0, 4.0], np.float32)
"""Added to the three variances before their logarithms are taken, so that noise counts little."""
_WEIGHTS = np.array([1.0, 1.0, 0.5], np.float32)
_TOLERANCE = 0.02
"""The misfit that even a perfect transition has, as a sum of squared changes of the logarithms."""
_MAX_OVERLAP = 0.3
"""The largest share of an interval, or of a transition, that the two may have in common."""
_RIVAL = 0.15
"""An interval that overlaps a transition raises doubt only with this share of its fit."""
_MARGIN = 0.1
"""Frames added at each end, as a share of the length, because `_LENGTHS` does not have them all."""
_BLANK = 3.0
"""The most contrast of the frame in which a fade ends: a standard deviation in 8-bit levels."""
_MIN_GROWTH = 1.03
"""Away from that frame, the fade lasts while the contrast grows by this factor in three frames."""
_MIN_UNEXPLAINED = 0.6
"""Of the change between the ends of a transition, motion leaves at least this share unexplained."""
_BLOCK = 1000
"""The intervals that begin in this many frames are tried together, which bounds the memory."""


@dataclass(frozen=True)
class Transitions:
    """Whether each frame is `sure` to be in a fade or dissolve, and the best of its `fits`; (T,)."""

    sure: np.ndarray
    fits: np.ndarray


def find(
    detail: np.ndarray, unexplained: np.ndarray, cells: Callable[[int, int], np.ndarray]
) -> Transitions:
    """Find the fades and dissolves of a video.

    Args:
        detail: (T,) the energy of each frame's gradient.
        unexplained: (2, T) a lower and an upper bound of how much the brightness of the cells has
            changed up to each frame, other than by motion.
        cells: returns the `cuts.signature` of the frames from one number to before another,
            (frames, 16, 16, 3).
    """
    intervals = []
    contrast = np.zeros(len(detail), np.float32)
    for block in range(0, len(detail), _BLOCK):
        stop = min(len(detail), block + _BLOCK + _LENGTHS[-1])
        layers = _brightness_and_colour(cells(block, stop))
        variances = np.column_stack([detail[block:stop], *(_covariance(x, x) for x in layers)])
        contrast[block:stop] = np.sqrt(variances[:, 1])
        for length in _LENGTHS:
            fit = _fit(variances, layers, length)[:_BLOCK]
            firsts = np.flatnonzero(fit > DOUBTFUL)
            change = np.abs(layers[0][firsts + length] - layers[0][firsts]).mean(1)
            most = unexplained[1, block + firsts + length] - unexplained[0, block + firsts]
            firsts = firsts[most >= _MIN_UNEXPLAINED * change]
            ends = np.column_stack([firsts, firsts + length]) + block
            intervals.append(np.column_stack([fit[firsts], ends]))
    found = _select(np.concatenate([np.zeros((0, 3)), *intervals]), len(detail))
    fades = _fades_in(contrast) | _fades_in(contrast[::-1])[::-1]
    return Transitions(found.sure | fades, found.fits)


def _select(intervals: np.ndarray, frames: int) -> Transitions:
    """Decide which of the overlapping intervals are transitions; a row is (fit, first, last)."""
    found = Transitions(np.zeros(frames, bool), np.zeros(frames, np.float32))
    shares = np.zeros(frames, np.float32)  # the frames of each transition add up to 1
    best = np.zeros(frames, np.float32)  # the fit of the transition that a frame is in
    for row in np.argsort(-intervals[:, 0], kind="stable"):
        fit, first, last = intervals[row, 0], int(intervals[row, 1]), int(intervals[row, 2])
        inside = shares[first + 1 : last]
        is_covered = np.count_nonzero(inside) > _MAX_OVERLAP * len(inside)
        covers_another = inside.sum() > _MAX_OVERLAP
        if covers_another and not is_covered:
            continue  # it fits only because it has a much shorter transition in it
        if fit < _RIVAL * best[first + 1 : last].max():
            continue
        margin = round(_MARGIN * (last - first))
        covered = slice(max(0, first - margin), last + margin + 1)
        # An interval that overlaps a better one may still cover frames that the better one missed.
        found.fits[covered] = np.maximum(found.fits[covered], fit)
        if fit > SURE and not is_covered:
            inside[:] = 1 / len(inside)
            best[first + 1 : last] = fit
            found.sure[covered] = True
    return found


def _fades_in(contrast: np.ndarray) -> np.ndarray:
    """Whether each frame is in a rise of contrast that begins at a blank frame, (T,) bool.

    The curve weighs the faint end of a fade most, and so can miss its other end.
    """
    fading = np.zeros(len(contrast), bool)
    is_blank = contrast < _BLANK
    for frame in np.flatnonzero(is_blank[:-1] & ~is_blank[1:]).tolist():
        while frame + 3 < len(contrast) and contrast[frame + 3] > _MIN_GROWTH * contrast[frame]:
            fading[frame] = True
            frame += 1
    return fading


def _brightness_and_colour(cells: np.ndarray) -> tuple[np.ndarray, np.ndarray]:
    """The brightness (T, 256) and the colour (T, 768) of cells, each less its mean in the frame."""
    centred = cells.reshape(len(cells), -1, 3).transpose(0, 2, 1).astype(np.float32, order="C")
    centred -= centred.mean(2, keepdims=True)
    brightness = centred.mean(1)
    return brightness, (centred - brightness[:, None]).reshape(len(cells), -1)


def _covariance(one: np.ndarray, other: np.ndarray) -> np.ndarray:
    return np.asarray(np.einsum("tc,tc->t", one, other) / one.shape[1])


def _fit(variances: np.ndarray, layers: tuple[np.ndarray, np.ndarray], length: int) -> np.ndarray:
    """The fit of the interval from each frame to the one `length` later, (T - length,).

    `variances` is (T, 3). Motion makes them wander, so their changes are compared with the curve's,
    and not their values.
    """
    count = len(variances) - length
    if count <= 0:
        return np.zeros(0)
    offsets = np.linspace(0, length, min(length, _POINTS) + 1).round().astype(int)
    share = (offsets / length).astype(np.float32)[:, None, None]
    seen = np.stack([variances[offset : offset + count] for offset in offsets])
    # The gradients of two frames are unrelated as soon as anything moves.
    common = [np.zeros(count), *(_covariance(x[:count], x[length:]) for x in layers)]
    curve = (1 - share) ** 2 * seen[0] + share**2 * seen[-1]
    curve += 2 * share * (1 - share) * np.column_stack(common)
    seen, curve = np.log(seen + _FLOORS), np.log(curve.clip(0) + _FLOORS)
    steady = (1 - share) * seen[0] + share * seen[-1]

    def misfit(expected: np.ndarray) -> np.ndarray:
        return np.asarray((np.diff(seen - expected, axis=0) ** 2).sum(0) @ _WEIGHTS)

    return np.asarray((misfit(steady) - misfit(curve)) / (misfit(curve) + _TOLERANCE))

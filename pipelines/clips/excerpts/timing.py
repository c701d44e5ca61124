"""Finds the frames that are copies of the one before, and the places where time jumps.

An *image* is a frame with the copies that follow it, such as a drawing of animation on twos.
"""

from __future__ import annotations

import numpy as np
from numpy.lib.stride_tricks import sliding_window_view
from scipy.ndimage import grey_closing, median_filter

from pipelines.clips.cuts import MAX_HOLD

_IDENTICAL = 0.1
"""A frame is a copy if no cell changes by this share of `min_motion`."""
_STILLER = 0.25
"""It is one too if it changes less than this share of the changes before and after its image."""
_MIN_STEP = 0.25
"""The least mean change of all cells at these two places, as a share of `min_motion`."""
_SKIP = 1.6
"""A copy stands in for a lost frame if the step after it is this many times the usual one."""
_LOST = 1.5
"""A frame was lost in a step that is this many times those beside it, if these are the same."""
_KEYFRAME = 1.0
"""A keyframe adds up to this many 8-bit levels to a step."""
_SAME_STEP = 1.25
"""Stamps are only rounded if the steps across their long gaps are under this multiple of others."""
_RESTART = 16
"""Stamps that are out of order begin anew where they jump by this many times the usual gap."""


def copies(steps: np.ndarray, peaks: np.ndarray, min_motion: float) -> np.ndarray:
    """Whether each frame is a copy of the one before, (T,) bool.

    `steps` and `peaks` are those fields of `measures.MEASURES`. Nothing is a copy if `min_motion`
    is 0.
    """
    is_copy = np.zeros(len(steps), bool)
    if min_motion and len(steps) > 1:
        is_copy[1:] = peaks[:-1] < _IDENTICAL * min_motion
        is_copy[1:] |= _held(steps[:-1], _MIN_STEP * min_motion)
        # Only a mouth may move between two drawings. But a blinking light holds nothing.
        is_quieter = steps[:-1] < 2 * _STILLER * grey_closing(steps[:-1], MAX_HOLD, mode="mirror")
        is_copy[1:] |= _held(peaks[:-1], min_motion) & is_quieter
    return is_copy


def _held(changes: np.ndarray, least: float) -> np.ndarray:
    """Whether each change is one of a few small ones between two of at least `least`.

    Compression alters a copy, so only its neighbours tell. Real motion stops and starts gradually.
    """
    around = grey_closing(changes, MAX_HOLD, mode="mirror")
    is_small = (changes < _STILLER * around) & (around >= least)
    bounded = np.pad(changes, 1, constant_values=np.inf)
    for start, stop in runs(is_small):
        if changes[start:stop].max() >= _STILLER * min(bounded[start], bounded[stop + 1]):
            is_small[start:stop] = False
    return np.asarray(is_small)


def runs(is_set: np.ndarray) -> list[tuple[int, int]]:
    """The start and the stop of each run of True."""
    edges = np.flatnonzero(np.diff(is_set, prepend=False, append=False)).tolist()
    return list(zip(edges[::2], edges[1::2], strict=True))


def restarts(stamps: np.ndarray) -> np.ndarray:
    """Whether a second recording begins at each frame of a file whose stamps are out of order."""
    gaps = np.abs(np.diff(stamps, prepend=stamps[:1]))
    return np.asarray(gaps > _RESTART * max(1, np.median(gaps)))


def uneven(
    firsts: np.ndarray, stamps: np.ndarray | None, steps: np.ndarray, length: int, max_jitter: float
) -> np.ndarray:
    """Whether the `length` images from each image on are unevenly spaced, (N - length + 1,) bool.

    Args:
        firsts: (N,) the first frame of each image.
        stamps: (N,) their stamps, if these are known.
        steps: (N,) the mean change from each image to the next.
    """
    windows = sliding_window_view(firsts, length)
    # A change of the frame rate, as from 24 to 60, moves no image by a whole frame.
    offsets = windows - np.linspace(windows[:, 0], windows[:, -1], length, axis=1)
    is_uneven = np.ptp(offsets, axis=1) > 0.99
    holds = np.diff(firsts)
    is_longer = holds > median_filter(holds, 5, mode="mirror")
    skips = is_longer & (steps[:-1] > _SKIP * median_filter(steps[:-1], 5, mode="mirror"))
    skips |= _lost(steps[:-1], max_jitter)
    is_uneven |= sliding_window_view(skips, length - 1).any(1)
    if stamps is not None and not _are_rounded(np.diff(stamps) / holds, steps[:-1]):
        gaps = sliding_window_view(np.diff(stamps) / holds, length - 1)
        mean = gaps.mean(1, keepdims=True)
        is_uneven |= (np.abs(gaps - mean) > max_jitter * mean).any(1)
    return np.asarray(is_uneven)


def _lost(steps: np.ndarray, max_jitter: float) -> np.ndarray:
    """Whether a frame is missing in each step of steady motion, though no stamp or copy shows it.

    A conversion from 30 to 24 frames per second leaves such steps. Real motion changes gradually.
    """
    if len(steps) < 3:
        return np.zeros(len(steps), bool)
    around = np.pad(steps, 1, mode="reflect")
    low, high = np.sort([around[:-2], around[2:]], axis=0)
    is_large = steps > np.maximum(max(_LOST, 1 + max_jitter) * high, high + _KEYFRAME)
    is_large[[0, -1]] = False  # one neighbour does not show that the motion is steady
    return np.asarray(is_large & (high < _SAME_STEP * low))


def _are_rounded(gaps: np.ndarray, steps: np.ndarray) -> bool:
    """Whether even frames were put on a coarser clock, as 24 per second are on one with 30 ticks.

    Then many gaps are twice as long, but no more happens in them.
    """
    is_long = gaps > 1.5 * gaps.min()
    if is_long.sum() < max(2, len(gaps) / 8) or gaps.max() > 2.1 * gaps.min():
        return False
    return bool(np.median(steps[is_long]) < _SAME_STEP * np.median(steps[~is_long]))

"""Finds the black bars around the picture of a shot.

A *margin* is the dark and even lines at one side of a frame. A dark scene has them too. So it is a
bar only if all frames of the shot have it, and the picture begins beside it in a straight edge.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

import numpy as np

MARGINS = np.dtype([("lines", np.uint16, 4), ("edge", np.float16, 4)])
"""The `lines` of a frame's margins at the top, bottom, left and right, and the share of each that
borders on the picture, `edge`."""

_BLACK = 34
"""The highest 8-bit level of a bar. Those of tapes and of wrongly tagged files are grey."""
_EVEN = 3
_NOISY = 9
"""A bar's pixels differ from its level by `_EVEN` levels, or by up to `_NOISY` if it has noise."""
_MAX_OTHER = 0.03
"""The highest share of a bar's line that differs by more, from ringing."""
_THINNEST_PICTURE = 0.1
"""A band of lines that is thinner than this share of the frame is a subtitle or logo in a bar."""
_POINTS = 128
"""About so many pixels of each line are looked at."""
_RIM = 4
"""The lines next to a bar that are cropped too, because subsampled colours and ringing blur it."""
_RINGING = 8
"""Compression spreads the picture's edge over up to so many lines of a bar."""
_STRAIGHT = 0.4
"""The least share of a bar that borders on the picture, if the margin opposite is as thick."""
_STRAIGHT_ALONE = 0.9
"""The same for any other bar, which could be a night sky above a roof."""
_OPPOSITE = [1, 0, 3, 2]


class Picture(NamedTuple):
    """A rectangle in a frame, before any rotation."""

    top: int
    left: int
    height: int
    width: int

    def of(self, frame: np.ndarray) -> np.ndarray:
        """This part of a frame (H, W, ...)."""
        return frame[self.top : self.top + self.height, self.left : self.left + self.width]


def margins(luma: np.ndarray) -> np.ndarray:
    """The `MARGINS` of a luma (H, W) uint8. A blank frame has none."""
    height, width = luma.shape
    rows = luma[:, :: max(1, width // _POINTS)]
    top, bottom = _margin(rows), _margin(rows[::-1])
    between = luma[top[0] : height - bottom[0]] if top[0] + bottom[0] < height else luma
    columns = between[:: max(1, len(between) // _POINTS)].T
    left, right = _margin(columns), _margin(columns[::-1])
    # Bars at the sides are no part of the picture that those at the top and bottom border on.
    filled = max(1, width - left[0] - right[0]) / width
    lines = top[0], bottom[0], left[0], right[0]
    return np.array((lines, (top[1] / filled, bottom[1] / filled, left[1], right[1])), MARGINS)


def _margin(lines: np.ndarray) -> tuple[int, float]:
    """How many of the first lines are a margin, and the share of it that borders on the picture."""
    outermost = lines[:2].astype(np.int16)
    level = int(np.median(outermost))
    if level > _BLACK:
        return 0, 0
    tolerance = min(_NOISY, _EVEN + 4 * int(np.median(np.abs(outermost - level))))
    shares = ((lines > level + tolerance) | (lines < level - tolerance)).mean(1)
    bands = np.flatnonzero(np.diff(shares > _MAX_OTHER, prepend=False, append=False)).reshape(-1, 2)
    thick = bands[bands[:, 1] - bands[:, 0] >= _THINNEST_PICTURE * len(lines)]
    if not len(thick):
        return 0, 0
    start = int(thick[0, 0])
    is_speckled = np.abs(lines[start : start + _RINGING].mean(1) - level) <= tolerance
    # The picture begins where the lines change most, which may be after specks and ringing.
    near = slice(max(0, start - 1), start + int(is_speckled.cumprod().sum()) + _RINGING + 1)
    rises = np.diff(lines[near].mean(1))
    if len(rises) and rises.max() > _EVEN:
        start = near.start + 1 + int(np.argmax(rises > rises.max() / 2))
    before = shares[max(0, start - _RINGING - 1)] if start > _RINGING else 0
    return start, float(shares[start : start + 3].max() - before)


def of_shots(shots: Sequence[np.ndarray]) -> np.ndarray:
    """The lines of each shot's bars at the top, bottom, left and right, (shots, 4).

    A shot is given as the `MARGINS` of its frames. Where it is dark, the edge of a bar may not
    show, so it gets the bars of the other shots, if more of these have them than lack them.
    """
    least = np.array([each["lines"].min(0) for each in shots], int).reshape(-1, 4)
    shared = least.min(0, initial=np.iinfo(int).max)
    shown = np.array([_shown(each, shared) for each in shots], int).reshape(-1, 4)
    weights = np.array([len(each) for each in shots], int)
    for own, margin in zip(shown.T, least.T, strict=True):
        if own.any():
            usual = np.bincount(own[own > 0], weights[own > 0]).argmax()
            has_room = margin + _RIM >= usual
            if weights[(own > 0) & (np.abs(own - usual) <= _RIM)].sum() > weights[~has_room].sum():
                own[has_room & (own == 0)] = usual
    return shown


def _shown(samples: np.ndarray, shared: np.ndarray) -> np.ndarray:
    """The lines of the bars that one shot shows, given the margins `shared` by all of its video."""
    lines = samples["lines"].astype(int)
    least = lines.min(0)
    edge = np.where(lines <= least + _RIM, samples["edge"], 0).max(0)
    is_centred = np.abs(least - least[_OPPOSITE]) <= _RINGING
    is_bar = is_centred & (edge >= _STRAIGHT)
    # The frame of a door or a screen is straight too, but it is on one side and in some shots.
    is_straight = edge >= _STRAIGHT_ALONE
    is_bar |= is_straight & (is_straight[_OPPOSITE] | (least <= shared + _RINGING))
    opposite = np.where(is_bar, least, 0)[_OPPOSITE]
    return np.where(is_bar, least, np.where(least + _RIM >= opposite, opposite, 0))


def inside(bars: Sequence[int] | np.ndarray, size: tuple[int, int]) -> Picture:
    """The picture between the `bars` of a frame with a (height, width), less a rim next to each."""
    top, bottom, left, right = (int(lines) + _RIM if lines else 0 for lines in bars)
    height, width = size[0] - top - bottom, size[1] - left - right
    return Picture(top, left, height, width) if min(height, width) > _RIM else Picture(0, 0, *size)

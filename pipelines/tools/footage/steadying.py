"""Steadies the regions of restored frames whose source repeats exactly, such as an opaque logo.

A recurrent network changes them with its state, most of all where passes meet. Here they instead
fade from one of its results to a later one, too slowly to be seen. Keeping the first result for
ever would make a resumed run start at the logo's first frame.

Frames are (H, W, 3) RGB, uint8 or uint16.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from itertools import pairwise

import cv2
import numpy as np

PERIOD = 32
"""The LR frames of one fade. A difference of 32 levels changes a frame by one."""

_WINDOW = np.ones((7, 7), np.uint8)
"""The LR pixels that must repeat for the middle one to count as still."""


class Steadier:
    """Takes the restored frames of one clip in order. `time_scale` is that of their network."""

    def __init__(self, time_scale: int) -> None:
        self._period = PERIOD * time_scale
        self._ends: list[np.ndarray] = []

    def steadied(self, frame: np.ndarray, index: int, sources: Sequence[np.ndarray]) -> np.ndarray:
        """The frame at `index` of the clip, given the last one or two LR frames that it needs."""
        still = _still(*sources) if len(sources) == 2 and self._ends else None
        if still is None or not still.any():
            self._ends = [frame, frame]
            return frame
        inside = cv2.resize(still, frame.shape[1::-1], interpolation=cv2.INTER_NEAREST)
        phase = index % self._period
        ends = self._ends if phase else [self._ends[1], frame]
        old, new = self._ends = [cv2.copyTo(end, inside, frame.copy()) for end in ends]
        return cv2.addWeighted(old, 1 - phase / self._period, new, phase / self._period, 0)


def earliest(index: int) -> int:
    """The first LR frame that the steadied frames from LR frame `index` on can depend on."""
    return max(index // PERIOD - 1, 0) * PERIOD


def still_for(sources: Iterable[np.ndarray]) -> int:
    """The longest run of repeats, in any region, that ends with the last of these LR frames."""
    runs = np.zeros((), np.int32)
    for pair in pairwise(sources):
        runs = np.where(_still(*pair), runs + 1, 0)
    return int(runs.max())


def _still(before: np.ndarray, after: np.ndarray) -> np.ndarray:
    """A mask (h, w) that is 255 where an LR frame repeats the one before, and 0 elsewhere."""
    return cv2.erode(cv2.inRange(cv2.absdiff(before, after), (0, 0, 0), (0, 0, 0)), _WINDOW)

"""Finds the black bars around a picture."""

from __future__ import annotations

import numpy as np

from pipelines.clips.excerpts.measures import BLACK

_MAX_BRIGHT = 0.02
"""The highest share of a bar's line that is not black, from noise and ringing."""
_THINNEST_PICTURE = 0.1
"""A band of lines that is thinner than this share of the frame is a subtitle or logo in a bar."""
_RIM = 4
"""The lines next to a bar that are cropped too, because subsampled colours and ringing blur it."""


def picture(frame: np.ndarray) -> tuple[range, range]:
    """The rows and columns of a frame (H, W, 3) uint8 that lie between its black bars."""
    is_bright = frame.max(axis=2) > BLACK
    rows = _between_bars(is_bright.mean(axis=1))
    return rows, _between_bars(is_bright[rows.start : rows.stop].mean(axis=0))


def _between_bars(bright: np.ndarray) -> range:
    """The lines of the picture, given the share of each line that is not black."""
    count = len(bright)
    edges = np.flatnonzero(np.diff(bright > _MAX_BRIGHT, prepend=False, append=False))
    bands = [
        band for band in edges.reshape(-1, 2) if band[1] - band[0] >= _THINNEST_PICTURE * count
    ]
    if not bands:
        return range(count)
    start, stop = int(bands[0][0]), int(bands[-1][1])
    rim = min(_RIM, (stop - start) // 8)
    return range(start + rim if start else 0, stop - rim if stop < count else count)

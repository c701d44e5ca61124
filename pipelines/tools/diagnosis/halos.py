"""Measures halos: the overshoot beside edges that sharpening leaves."""

from __future__ import annotations

from collections.abc import Iterable

import numpy as np

from pipelines.degradations.estimation.estimate import Unknown

REACH = 8
"""Pixels examined on each side of an edge. The outermost `SIDE` of them give that side's level."""

SIDE = 3

STEP = 30
"""Minimum height of an edge, in 8-bit levels."""

SHARP = 0.7
"""Minimum fraction of an edge's height that must lie within its middle four pixels.

Sharpening leaves no halos at blurred edges.
"""

LEAST = 100
"""Minimum number of edges for an estimate."""

SHARPENED = 0.1
"""Overshoot at or above which a clip is reported as sharpened.

Bicubic downscaling alone leaves about 0.05.
"""


def halos(planes: Iterable[np.ndarray]) -> float | Unknown:
    """Measure the overshoot beside sharp edges, as a fraction of the edge height.

    The profiles of all vertical and horizontal edges between flat areas are averaged first, so that
    noise cancels. Returns `Unknown` if there are too few such edges.

    Args:
        planes: luma, (H, W) in 8-bit levels.
    """
    profiles = [edges for plane in planes for edges in (_edges(plane), _edges(plane.T))]
    edges = np.concatenate([np.empty((0, 2 * REACH), np.float32), *profiles])
    if len(edges) < LEAST:
        return Unknown("there are too few edges between flat areas")
    mean = edges.mean(0)
    return round(float(mean.max() - 1 - mean.min()) / 2, 3)


def _edges(plane: np.ndarray) -> np.ndarray:
    """Return the profiles across the sharp vertical edges in every second row of a luma plane.

    The result is (N, 2 REACH), normalised from 0 on the darker side to 1 on the brighter.
    """
    if plane.shape[1] < 2 * REACH:
        return np.empty((0, 2 * REACH), np.float32)
    windows = np.lib.stride_tricks.sliding_window_view(plane[::2], 2 * REACH, axis=1)
    left, right = windows[..., 0], windows[..., -1]
    windows = windows[np.abs(right - left) > STEP]
    windows = windows[((windows > 0.5) & (windows < 254.5)).all(1)]  # clipping cuts halos off
    windows = np.where((windows[:, :1] < windows[:, -1:]), windows, windows[:, ::-1])
    low, high = windows[:, :SIDE], windows[:, -SIDE:]
    height = high.mean(1) - low.mean(1)
    flat = np.maximum(np.ptp(low, 1), np.ptp(high, 1)) < 0.1 * height
    scaled: np.ndarray = (windows[flat] - low[flat].mean(1, keepdims=True)) / height[flat, None]
    centred = (scaled[:, REACH - 1] < 0.5) & (scaled[:, REACH] >= 0.5)
    return scaled[centred & (scaled[:, REACH + 1] - scaled[:, REACH - 2] > SHARP)]

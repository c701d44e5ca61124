"""Collects the statistics that the estimators need in one pass over a clip.

Apart from a few sample frames, only a signature and a few numbers are kept per frame.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

import numpy as np

from pipelines.clips.cuts import signature
from pipelines.degradations.estimation.spectra import luma
from pipelines.support.errors import VSRError

KEPT = 6
"""Number of whole frames to keep, evenly spaced over the clip."""

DARK = 24
"""Luma level below which a border is black."""

MOVING = 12
"""Minimum luma difference between two frames for a pixel to count as moving."""


@dataclass(frozen=True)
class Look:
    """Statistics of a clip.

    Attributes:
        kept: a few evenly spaced sample frames, (H, W, 3) uint8 RGB.
        signatures: one per frame, see `pipelines.clips.cuts`.
        steps: mean luma difference of each frame from the previous one, in 8-bit levels; -1 for the
            first frame.
        combs: for each frame, the difference of neighbouring lines relative to lines two apart, in
            moving areas; NaN without motion.
        levels: histogram of luma, (256,).
        rows, columns: the 99th percentile of luma in each row and column, the maximum over all
            frames.
    """

    kept: tuple[np.ndarray, ...]
    signatures: tuple[np.ndarray, ...]
    steps: np.ndarray
    combs: np.ndarray
    levels: np.ndarray
    rows: np.ndarray
    columns: np.ndarray


def look(frames: Iterable[np.ndarray], count: int, name: str) -> Look:
    """Collect the statistics of a clip.

    Args:
        frames: (H, W, 3) uint8 RGB, all of the same size.
        count: the number of frames.
        name: the clip's name, for errors.

    Raises:
        VSRError: the clip has a single frame, or is black.
    """
    if count < 2:
        raise VSRError(
            f"{name} has a single frame: give a clip of at least two frames, since compression and "
            "noise show between frames."
        )
    sample_indices = {round((index + 0.5) * count / KEPT - 0.5) for index in range(KEPT)}
    kept, signatures, steps, combs = [], [], [], []
    levels = np.zeros(256, np.int64)
    rows = columns = previous = None
    for index, frame in enumerate(frames):
        plane = luma(frame)
        if index in sample_indices:
            kept.append(frame)
            levels += np.bincount(plane.astype(np.uint8).ravel(), minlength=256)
        signatures.append(signature(frame))
        row_peaks = np.percentile(plane[:, ::4], 99, axis=1)
        column_peaks = np.percentile(plane[::4], 99, axis=0)
        rows = row_peaks if rows is None else np.maximum(rows, row_peaks)
        columns = column_peaks if columns is None else np.maximum(columns, column_peaks)
        step = -1.0 if previous is None else float(np.abs(plane - previous).mean())
        steps.append(step)
        combs.append(np.nan if previous is None else _comb(plane, previous))
        previous = plane
    assert rows is not None and columns is not None
    if levels[DARK:].sum() < 1e-3 * levels.sum():
        raise VSRError(f"{name} is black: give a clip with visible content.")
    return Look(
        tuple(kept), tuple(signatures), np.array(steps), np.array(combs), levels, rows, columns
    )


def _comb(plane: np.ndarray, previous: np.ndarray) -> float:
    """Return a frame's comb ratio, which is high if it is interlaced; NaN if too little moves.

    It is the mean difference between adjacent lines divided by that between lines two apart, at the
    pixels that changed since the previous frame.
    """
    moving = np.abs(plane - previous)[1:-1] > MOVING
    if moving.sum() < 200:
        return float("nan")
    near = (np.abs(plane[1:-1] - plane[:-2]) + np.abs(plane[1:-1] - plane[2:]))[moving].sum() / 2
    far = np.abs(plane[2:] - plane[:-2])[moving].sum()
    return float(near / max(far, 1.0))

"""Chooses the pixel row for temporal profiles.

A temporal profile shows one row of a clip over time: flicker appears as ragged lines, steady motion
as straight ones.
"""

from __future__ import annotations

from collections.abc import Iterable

import numpy as np

from pipelines.support.errors import VSRError


def most_active_row(frames: Iterable[np.ndarray]) -> int:
    """Return the index of the pixel row that changes most over time; the topmost on a tie.

    Change is the sum of absolute differences between consecutive frames. Called with the ground
    truth, it gives the same row for every method.

    Args:
        frames: (H, W, 3) uint8 RGB, all of one size; two are in memory at a time.

    Raises:
        VSRError: there are no frames, or they differ in size.
    """
    previous: np.ndarray | None = None
    change: np.ndarray | None = None
    for index, frame in enumerate(frames):
        current = frame.astype(np.int16)
        if previous is None or change is None:
            change = np.zeros(len(current), np.int64)
        elif current.shape != previous.shape:
            raise VSRError(
                f"frame {index} is {current.shape[1]}x{current.shape[0]}, "
                f"but the frames before it are {previous.shape[1]}x{previous.shape[0]}: "
                "all frames must have the same size."
            )
        else:
            change += np.abs(current - previous).sum((1, 2), dtype=np.int64)
        previous = current
    if change is None:
        raise VSRError("the clip has no frames for a temporal profile: check its source.")
    return int(change.argmax())

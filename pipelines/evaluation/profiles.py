"""The row for temporal profiles, which show one row of a clip over time: flicker as ragged lines, steady motion as straight ones."""

from __future__ import annotations

from collections.abc import Iterable

import numpy as np

from pipelines.support.errors import VSRError


def most_active_row(frames: Iterable[np.ndarray]) -> int:
    """The row with the largest sum of absolute differences between neighbouring frames; the upper one of equal rows.

    Called with the true frames, it gives the same row for every method.

    Args:
        frames: (H, W, 3) uint8 RGB, all of one size; two are in memory at a time.

    Raises:
        VSRError: there are no frames, or they differ in size.
    """
    before: np.ndarray | None = None
    change: np.ndarray | None = None
    for index, frame in enumerate(frames):
        now = frame.astype(np.int16)
        if before is None or change is None:
            change = np.zeros(len(now), np.int64)
        elif now.shape != before.shape:
            raise VSRError(
                f"frame {index} is {now.shape[1]}x{now.shape[0]}, but the frames before it are {before.shape[1]}x{before.shape[0]}: "
                "all frames must have the same size."
            )
        else:
            change += np.abs(now - before).sum((1, 2), dtype=np.int64)
        before = now
    if change is None:
        raise VSRError("the clip has no frames for a temporal profile: check its source.")
    return int(change.argmax())

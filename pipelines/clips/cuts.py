"""Detects scene cuts.

A cut is a change between two frames that is much larger than the changes around it and that lasts,
unlike a flash. Frames are compared by the means of a grid of cells, which motion hardly changes.
Dissolves, fades and the steps between held frames are no cuts. Accuracy: benchmarks/README.md.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import count, islice
from statistics import median

import cv2
import numpy as np

CELLS = 16
"""Grid cells per side."""
MIN_CHANGE = 12.0
"""Minimum mean difference between the cells of two scenes, in 8-bit levels."""
FULL_CONTRAST = 40.0
"""The contrast below which `MIN_CHANGE` shrinks in proportion, see `_contrast`."""
NOISE = 1.0
"""The lower limit of `MIN_CHANGE`. Rounding to 8 bits changes cells by a third of that."""
MIN_RATIO = 3.0
"""Minimum ratio of a cut's difference to the median difference between the frames around it."""
CONTEXT = 3
"""Number of differences that are compared on each side of a cut."""
MAX_HOLD = 8
"""The most frames for which animation or a raised frame rate holds an image."""
MAX_REPEAT_CHANGE = 1.5
"""Maximum mean difference between the cells of a held image, from noise, in 8-bit levels."""
MIN_CORRELATION = 0.5
"""Minimum correlation between the cells of successive held images of one scene."""
_REACH = CONTEXT * MAX_HOLD


def signature(frame: np.ndarray) -> np.ndarray:
    """Return the mean colours of a grid of cells over a frame, in 8-bit levels.

    The frame is (H, W, 3) uint8 or uint16, and the result (CELLS, CELLS, 3).
    """
    cells = cv2.resize(frame, (CELLS, CELLS), interpolation=cv2.INTER_AREA).astype(np.float32)
    return cells / 257 if frame.dtype == np.uint16 else cells


def thinned(frame: np.ndarray) -> np.ndarray:
    """Sample at most 192 evenly spaced rows and columns of a frame (H, W, 3).

    They suffice for the means of large cells, and most of a memory-mapped frame is never read.
    """
    size = min(frame.shape[1], 192), min(frame.shape[0], 192)
    return cv2.resize(frame, size, interpolation=cv2.INTER_NEAREST_EXACT)


def cuts(frames: Iterable[np.ndarray]) -> list[int]:
    """Return the index of the first frame after each scene cut, for frames (H, W, 3) RGB."""
    finder = Cuts()
    deque(finder.watch(frames), maxlen=0)
    return finder.found


def cuts_of(signatures: Sequence[np.ndarray]) -> list[int]:
    """Return the index of the first frame after each scene cut, given each frame's `signature`."""
    return [index for index in range(1, len(signatures)) if begins_scene(signatures, index)]


class Cuts:
    """Finds the scene cuts of a clip while it is being read.

    `found` lists the cuts up to the furthest frame that `watch` has yielded.
    """

    def __init__(self) -> None:
        self.found: list[int] = []

    def watch(self, frames: Iterable[np.ndarray]) -> Iterator[np.ndarray]:
        """Yield the frames unchanged and add cuts to `found`, reading `_REACH` frames ahead."""
        waiting: deque[np.ndarray] = deque()
        near: deque[np.ndarray] = deque(maxlen=2 * _REACH + 2)
        frames = iter(frames)
        for index in count():
            for frame in islice(frames, _REACH + 1 - len(waiting)):
                waiting.append(frame)
                near.append(signature(frame))
            if not waiting:
                return
            if index > (self.found[-1] if self.found else 0) and begins_scene(
                list(near), len(near) - len(waiting)
            ):
                self.found.append(index)
            yield waiting.popleft()

    def watch_live(self, frames: Iterable[np.ndarray]) -> Iterator[np.ndarray]:
        """Like `watch`, without reading ahead.

        Later frames cannot show whether a change lasts, so only one to an unlike image counts.
        """
        near: deque[np.ndarray] = deque(maxlen=_REACH + 2)
        for index, frame in enumerate(frames):
            near.append(signature(frame))
            if index and not _alike(near[-2], near[-1]) and begins_scene([*near], len(near) - 1):
                self.found.append(index)
            yield frame

    def find_before(self, frames: Callable[[], Iterable[np.ndarray]], end: int) -> None:
        """Add the cuts up to frame `end` to `found`; `frames()` reads the clip from its start."""
        if end:
            deque(islice(self.watch(frames()), end + 1), maxlen=0)


def begins_scene(cells: Sequence[np.ndarray], index: int) -> bool:
    """Return whether there is a scene cut just before the frame `index`.

    `cells` holds the signatures of `_REACH` + 1 frames on each side, or as many as the clip has.
    """

    def change(first: int, second: int) -> float:
        return float(np.abs(cells[min(second, len(cells) - 1)] - cells[max(first, 0)]).mean())

    def usual(hold: int) -> float:
        """The median change around the frame, taking the largest of every `hold` frames."""
        sides = range(index - 1, 0, -1), range(index + 1, len(cells))
        runs = [side[n * hold : (n + 1) * hold] for side in sides for n in range(CONTEXT)]
        return median([max(change(t - 1, t) for t in run) for run in runs if run] or [0])

    difference = change(index - 1, index)
    contrast = max(_contrast(cells[index - 1]), _contrast(cells[index]))
    # Two frames alone do not show how much noise and motion change, so they get no lower limit.
    share = min(1, contrast / FULL_CONTRAST) if len(cells) > 2 else 1
    if difference <= max(NOISE, share * MIN_CHANGE):
        return False
    held = usual(1) < MAX_REPEAT_CHANGE and _alike(cells[index - 1], cells[index])
    lasting = min(change(index - 1, index + 1), change(index - 2, index))
    return lasting > difference / 2 and difference > MIN_RATIO * usual(MAX_HOLD if held else 1)


def _contrast(cells: np.ndarray) -> float:
    """The mean distance of a signature's cells from their mean colour, in 8-bit levels."""
    return float(np.abs(cells - cells.mean((0, 1))).mean())


def _alike(first: np.ndarray, second: np.ndarray) -> bool:
    """Whether two signatures correlate, as those of a moving scene do and two slides do not."""
    first, second = (cells - cells.mean((0, 1)) for cells in (first, second))
    return bool(
        np.vdot(first, second) > MIN_CORRELATION * np.linalg.norm(first) * np.linalg.norm(second)
    )

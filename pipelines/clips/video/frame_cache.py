"""Caches slowly restored frames on disk until their part of the video is encoded."""

from __future__ import annotations

import itertools
import os
import shutil
import time
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path

import numpy as np

SLOW = 0.5
"""Frames are cached if they take more seconds than this on average. Writing takes milliseconds."""

ROOM = 500
"""A frame is cached only if the disk has room for this many, so that the cache never fills it."""


@dataclass(frozen=True)
class KeptFrames:
    """A folder that caches the frames of an unfinished part, one file per frame index."""

    folder: Path

    def __bool__(self) -> bool:
        """Whether any frame is cached."""
        return any(self.folder.glob("*.npy"))

    def end(self, first: int) -> int:
        """The first index from `first` on whose frame is not cached."""
        return next(index for index in itertools.count(first) if not self._file(index).exists())

    def resume(
        self, frames: Callable[[int], Iterable[np.ndarray]], first: int, total: int
    ) -> Iterator[np.ndarray]:
        """Yield the frames from index `first` up to `total`: cached ones first, then new ones.

        `frames(index)` produces the new frames from that index on. They are cached if that is slow.
        """
        end = self.end(first)
        for index in range(first, end):
            yield np.load(self._file(index))
        if end == total:
            return
        began = time.monotonic()
        for count, frame in enumerate(frames(end), start=1):
            if time.monotonic() - began > SLOW * count:
                self._keep(end + count - 1, frame)
            yield frame

    def discard(self, end: int) -> None:
        """Delete the cached frames before index `end`."""
        for file in self.folder.glob("*.npy"):
            if int(file.stem) < end:
                file.unlink()

    def _keep(self, index: int, frame: np.ndarray) -> None:
        self.folder.mkdir(exist_ok=True)
        if shutil.disk_usage(self.folder).free > ROOM * frame.nbytes:
            partial = self.folder / "partial"
            with partial.open("wb") as file:
                np.save(file, frame)
                file.flush()
                os.fsync(file.fileno())  # or a crash of the machine may leave an empty file
            os.replace(partial, self._file(index))

    def _file(self, index: int) -> Path:
        return self.folder / f"{index:08d}.npy"

"""Keeps frames that took long to make in files, until the part of a video that they belong to is encoded."""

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
"""Seconds per frame above which frames are kept. Writing one takes some milliseconds."""

ROOM = 500
"""Frames for which the disk must have room, so that kept frames never fill it."""


@dataclass(frozen=True)
class KeptFrames:
    """A folder with the frames of an unfinished part, each in a file named by its index."""

    folder: Path

    def __bool__(self) -> bool:
        """Whether there are any."""
        return any(self.folder.glob("*.npy"))

    def end(self, first: int) -> int:
        """The index after the last of the frames that are kept from index `first` on."""
        return next(index for index in itertools.count(first) if not self._file(index).exists())

    def resume(
        self, frames: Callable[[int], Iterable[np.ndarray]], first: int, total: int
    ) -> Iterator[np.ndarray]:
        """The frames of a video from index `first` to `total`: those that are kept, then those that `frames` makes from an index on."""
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
        """Delete the frames before index `end`."""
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

"""Reads frames in a thread while the ones before them are worked on."""

from __future__ import annotations

from collections import deque
from collections.abc import Generator, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import numpy as np

MAX_FRAMES, MAX_BYTES = 32, 2**26
"""Limits of what is read in advance. The frames are enough for the next pass of `vsr restore`."""


def read_ahead(frames: Generator[np.ndarray, None, None]) -> Iterator[np.ndarray]:
    """The same frames. An error of the generator is raised after the frames before it."""
    with closing(frames), ThreadPoolExecutor(1, thread_name_prefix="reading") as thread:
        upcoming = deque([thread.submit(next, frames, None)])
        try:
            while (frame := upcoming.popleft().result()) is not None:
                while len(upcoming) < MAX_FRAMES and len(upcoming) * frame.nbytes < MAX_BYTES:
                    upcoming.append(thread.submit(next, frames, None))
                yield frame
        finally:
            for each in upcoming:
                each.cancel()

"""Reads frames in a background thread while the caller processes earlier ones."""

from __future__ import annotations

from collections import deque
from collections.abc import Generator, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import numpy as np

MAX_FRAMES, MAX_BYTES = 32, 2**26
"""Limits on the frames read in advance. `MAX_FRAMES` covers the next pass of `vsr restore`."""


def read_ahead(frames: Generator[np.ndarray]) -> Iterator[np.ndarray]:
    """Yield the generator's frames, reading them in advance in a background thread.

    If the generator fails, its error is raised after all earlier frames have been yielded.
    """
    with closing(frames), ThreadPoolExecutor(1, thread_name_prefix="reading") as thread:
        # An executor does not wait for a thread whose start was interrupted, e.g. by Ctrl-C. So the
        # thread starts before it gets `frames`, which cannot be closed while it reads them.
        thread.submit(lambda: None)
        upcoming = deque([thread.submit(next, frames, None)])
        try:
            while (frame := upcoming.popleft().result()) is not None:
                while len(upcoming) < MAX_FRAMES and len(upcoming) * frame.nbytes < MAX_BYTES:
                    upcoming.append(thread.submit(next, frames, None))
                yield frame
        finally:
            for future in upcoming:
                future.cancel()

"""Keeps the count of restored frames moving while a long pass runs."""

from __future__ import annotations

import time
from collections.abc import Iterable, Iterator
from threading import Event, Lock, Thread

import numpy as np

from pipelines.support.console.progress import Progress

TICK_SECONDS = 0.5


class PassProgress:
    """Counts restored frames. During a pass, whose frames come all at once, it extrapolates.

    Args:
        seconds: the expected time per frame, until the first frames give a better one; or None.
        total: the number of frames to come.
        window: the frames of a pass. The count is less than that ahead, and below `total`.
    """

    def __init__(self, progress: Progress, seconds: float | None, total: int, window: int) -> None:
        self._progress = progress
        self._seconds = seconds
        self._total = total
        self._window = window
        self._delivered = self._shown = 0
        self._began = self._latest = time.monotonic()
        self._lock = Lock()

    def counted(self, frames: Iterable[np.ndarray]) -> Iterator[np.ndarray]:
        """Pass the frames through, while a thread keeps the count moving."""
        ended = Event()

        def keep_counting() -> None:
            while not ended.wait(TICK_SECONDS):
                self._update(0)

        Thread(target=keep_counting, daemon=True).start()
        try:
            for frame in frames:
                self._update(1)
                yield frame
        finally:
            ended.set()

    def _update(self, arrived: int) -> None:
        with self._lock:
            now = time.monotonic()
            if arrived:
                self._delivered += arrived
                self._latest = now
                self._seconds = (now - self._began) / self._delivered
            ahead = int((now - self._latest) / self._seconds) if self._seconds else 0
            estimate = min(self._delivered + min(ahead, self._window - 1), self._total - 1)
            count = max(self._shown, self._delivered, estimate)
            self._progress.frames(count - self._shown)
            self._shown = count

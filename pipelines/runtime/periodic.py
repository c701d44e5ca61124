"""Work that is repeated in the background."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

_LONGEST_PAUSE_SECONDS = 600.0


class Backoff:
    """Says when to repeat work that keeps failing.

    The pause after a failure is twice `seconds` at first. It doubles with each further failure, up
    to ten minutes. tenacity would sleep through it, and so hold up new work and the end of a run.
    """

    def __init__(self, seconds: float) -> None:
        self._shortest = seconds
        self._pause = seconds
        self._next_attempt = time.monotonic()

    @property
    def is_due(self) -> bool:
        """Whether the pause after the last failure is over."""
        return time.monotonic() >= self._next_attempt

    def note_failure(self) -> None:
        """Begin a pause that is twice as long as the last one."""
        self._pause = min(2 * self._pause, _LONGEST_PAUSE_SECONDS)
        self._next_attempt = time.monotonic() + self._pause

    def reset(self) -> None:
        """Forget the failures, so that the next attempt is due at once."""
        self._pause = self._shortest
        self._next_attempt = time.monotonic()


@contextmanager
def repeating(work: Callable[[], None], seconds: float) -> Iterator[None]:
    """Call `work` in a thread during the block, `seconds` apart, and once more at the end.

    The first call also comes after a pause of `seconds`.
    """
    stopped = threading.Event()

    def repeat() -> None:
        last = False
        while not last:
            last = stopped.wait(seconds)
            work()

    worker = threading.Thread(target=repeat, daemon=True)
    worker.start()
    try:
        yield
    finally:
        stopped.set()
        worker.join()

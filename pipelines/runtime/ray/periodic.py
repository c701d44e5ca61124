"""Work that is repeated in the background."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager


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

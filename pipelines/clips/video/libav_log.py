"""Collects the messages of libav, whose level of logging is shared by all threads."""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Iterator

import av

Log = list[tuple[int, str, str]]
"""The (level, component, text) of each message."""

_LEVEL_LOCK = threading.Lock()


@contextlib.contextmanager
def errors() -> Iterator[Log]:
    """Collect libav's errors of this thread, and keep them off the terminal."""
    with _LEVEL_LOCK:
        level, skip = av.logging.get_level(), av.logging.get_skip_repeated()
        av.logging.set_level(av.logging.ERROR)
        av.logging.set_skip_repeated(False)  # two files may have the same error
    try:
        with av.logging.Capture() as log:
            yield log
    finally:
        with _LEVEL_LOCK:
            av.logging.set_level(level)
            av.logging.set_skip_repeated(skip)


@contextlib.contextmanager
def everything() -> Iterator[Log]:
    """Collect libav's informative messages too. Other threads cannot open a file meanwhile."""
    with _LEVEL_LOCK, av.logging.Capture() as log:
        level = av.logging.get_level()
        av.logging.set_level(av.logging.INFO)
        try:
            yield log
        finally:
            av.logging.set_level(level)

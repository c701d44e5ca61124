"""A lock that many processes hold at once, to tell others that something is in use.

Each holder locks a numbered file of its own. filelock's `ReadWriteLock` does not fit, because a
process that is forked while it is held cannot use it, and Ray's workers fork.

The caller must keep `acquire` and `is_held` from running at the same time, with an exclusive lock.
"""

from __future__ import annotations

import os
from pathlib import Path

import filelock


def acquire(folder: Path, name: str) -> int:
    """Become a holder of the lock `name` in an existing folder.

    Returns:
        A file descriptor. The hold ends when this process and its forks have closed it or ended.
    """
    number = 0
    while True:
        descriptor = os.open(folder / f"{name}-{number}.lock", os.O_RDWR | os.O_CREAT, 0o666)
        if filelock.lock_descriptor(descriptor, blocking=False):
            return descriptor
        os.close(descriptor)
        number += 1


def is_held(folder: Path, name: str) -> bool:
    """Whether any process, including this one, holds the lock `name` in a folder."""
    return any(map(is_locked, folder.glob(f"{name}-*.lock")))


def is_locked(path: Path) -> bool:
    """Whether any process holds the lock of one file, which may be a `filelock.FileLock`."""
    with path.open("a") as file:
        return not filelock.lock_descriptor(file.fileno(), blocking=False)

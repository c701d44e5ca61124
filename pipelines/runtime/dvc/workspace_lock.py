"""A lock that lets only one command at a time change a workspace.

A second command waits, and prints which command it is waiting for.
"""

from __future__ import annotations

import fcntl
import logging
import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

log = logging.getLogger(__name__)

_LOCK = Path(".vsr") / "command.lock"


@contextmanager
def hold(root: Path, command: str) -> Iterator[int]:
    """Hold the workspace's lock during the block, waiting for it if necessary.

    Args:
        root: the workspace.
        command: the name of this command, shown by commands that wait for the lock.

    Yields:
        The file descriptor of the lock. The system releases the lock once this process and every
        process that inherited the descriptor have closed it or ended.
    """
    path = root / _LOCK
    path.parent.mkdir(exist_ok=True)
    with path.open("a+") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            holder = path.read_text() or "another command"
            log.warning(f"waiting for {holder} to finish in this workspace")
            fcntl.flock(lock, fcntl.LOCK_EX)
        lock.truncate(0)
        lock.write(f"`{command}` (process {os.getpid()})")
        lock.flush()
        yield lock.fileno()

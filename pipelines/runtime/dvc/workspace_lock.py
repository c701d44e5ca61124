"""Lock of a workspace, so that one command at a time changes it. A second command waits and says for which one."""

from __future__ import annotations

import fcntl
import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

_LOCK = Path(".vsr") / "command.lock"


@contextmanager
def hold(root: Path, command: str) -> Iterator[int]:
    """Hold the lock during the block, waiting for it if necessary.

    Args:
        root: of the workspace.
        command: shown to others that wait for it.

    Yields:
        The file descriptor of the lock. The system releases the lock when this process and all that inherited the descriptor have ended.
    """
    path = root / _LOCK
    path.parent.mkdir(exist_ok=True)
    with path.open("a+") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            holder = path.read_text() or "another command"
            print(f"waiting for {holder} to finish in this workspace", file=sys.stderr, flush=True)
            fcntl.flock(lock, fcntl.LOCK_EX)
        lock.truncate(0)
        lock.write(f"`{command}` (process {os.getpid()})")
        lock.flush()
        yield lock.fileno()

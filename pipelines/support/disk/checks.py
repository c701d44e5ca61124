"""Shares the checks of stored bytes among the processes of a stage, and asks for repairs.

The runtime installs a `Session` in a stage and its workers. Without one, every reader checks for
itself, and nothing is repaired.
"""

from __future__ import annotations

import os
import shutil
import tempfile
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from pipelines.support.disk.digests import of_text

REMEDY = "in its workspace, run `vsr doctor --verify` and then `vsr repro`."
"""What to do about a damaged file, as the end of a message."""

_KEPT_SECONDS = 86_400


@dataclass(frozen=True)
class Session:
    """One run of a stage.

    Args:
        name: unique to the run, and the same in all of its processes.
        repair: replaces a damaged file of the workspace, and returns whether it is whole now.
    """

    name: str
    repair: Callable[[Path], bool]


current: Session | None = None


def folder(name: str) -> Path:
    """This node's folder with an empty file for each check that has passed in a session."""
    return Path(tempfile.gettempdir(), f"vsr-checked-{os.getuid()}", name)


def join(session: Session) -> None:
    """Make this process a part of a session, and forget those that were idle for a day."""
    global current
    current = session
    with suppress(OSError):  # the folder only saves time
        folder(session.name).mkdir(parents=True, exist_ok=True)
        for other in folder("").iterdir():
            if time.time() - other.stat().st_mtime > _KEPT_SECONDS:
                shutil.rmtree(other)


def passes(key: str, check: Callable[[], bool]) -> bool:
    """Return `check()`, or True if the check `key` has passed on this node during the session."""
    if current is None:
        return check()
    mark = folder(current.name) / of_text(key)
    if mark.exists():
        return True
    if passed := check():
        with suppress(OSError):
            mark.touch()
    return passed


def repair(path: Path) -> bool:
    """Have a damaged file replaced, and return whether it is worth reading again."""
    return current is not None and current.repair(path)

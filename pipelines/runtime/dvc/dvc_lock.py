"""Waits for the lock that DVC's commands take on a repository, and says so.

DVC's own notice appears only on a terminal and names no command. This lock is not dvc.lock, the
file that records results.
"""

from __future__ import annotations

import json
import logging
import threading
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

import filelock
import psutil

from pipelines.runtime.periodic import repeating
from pipelines.support import settings

if TYPE_CHECKING:
    from dvc.repo import Repo

log = logging.getLogger(__name__)

QUIET_SECONDS = 2.0
"""A shorter wait is not announced."""

_LOCK = Path(".dvc/tmp/lock")
"""The locked file. It contains the process id of its last holder."""
_PATHS_IN_USE = Path(".dvc/tmp/rwlock")
"""DVC's list of the paths that running stages read and write."""


@contextmanager
def hold(repo: Repo) -> Iterator[None]:
    """Hold the lock of a repository that was opened with `_wait_for_lock`, during the block."""
    root = Path(repo.root_dir)
    notice = threading.Timer(QUIET_SECONDS, lambda: _announce(_holder(root)))
    notice.daemon = True
    with ExitStack() as stack:
        notice.start()
        try:
            stack.enter_context(repo.lock)
        finally:
            notice.cancel()
        if _has_damaged_paths(root):
            (root / _PATHS_IN_USE).unlink()
        yield


def repair(root: Path) -> None:
    """Delete DVC's list of paths in use if a kill or a full disk has cut it off.

    DVC runs no stage with such a list. `hold` deletes it too.
    """
    from dvc.repo import Repo

    if _has_damaged_paths(root):  # or another command is writing it, so `hold` looks again
        with Repo(str(root), _wait_for_lock=True) as repo, hold(repo):
            pass


def _has_damaged_paths(root: Path) -> bool:
    try:
        json.loads((root / _PATHS_IN_USE).read_bytes())
    except FileNotFoundError:
        return False
    except ValueError:
        return True
    return False


@contextmanager
def announcing_others(root: Path) -> Iterator[None]:
    """During the block, tell the user about any other command that holds DVC's lock.

    Our stages wait for that lock, and would otherwise seem to hang.
    """
    announced: set[psutil.Process] = set()
    previous = None

    def look() -> None:
        nonlocal previous
        holder = _holder(root)
        if holder and holder == previous and holder not in announced and not _is_ours(holder):
            announced.add(holder)
            log.warning(
                f"another command (process {holder.pid}) holds DVC's lock on this workspace: "
                "stages wait for it before they start or end"
            )
        previous = holder

    with repeating(look, QUIET_SECONDS):
        yield


def _holder(root: Path) -> psutil.Process | None:
    """The process that holds the lock; None if it is free, or the process is on another machine."""
    try:
        with (root / _LOCK).open("r+") as file:
            if not filelock.lock_descriptor(file.fileno(), blocking=False):
                return psutil.Process(int(file.read()))
    except OSError, ValueError, psutil.Error:
        pass
    return None


def _is_ours(process: psutil.Process) -> bool:
    """Whether a process is this one, its child or a fork of its fork server, or has ended."""
    try:
        if settings.FORK_SERVER.get() in process.cmdline():
            return True
        return psutil.Process() in (process, *process.parents())
    except psutil.Error:
        return True


def _announce(holder: psutil.Process | None) -> None:
    process = f" (process {holder.pid})" if holder else ""
    log.warning(f"waiting for another command{process} to release DVC's lock on this workspace")

"""Access to the driver's files from any node.

On the driver's node, and without a cluster, paths are used directly. Other nodes cannot see the
driver's disk, so the runtime installs a `Remote` there that copies the files.
"""

from __future__ import annotations

from pathlib import Path
from typing import Protocol


class Remote(Protocol):
    """Access to the files of another node."""

    def local(self, path: Path) -> Path:
        """Return a local copy of a file or folder, or `path` itself if the other node lacks it."""
        ...

    def head(self, path: Path, count: int) -> bytes:
        """Read the first `count` bytes of a file."""
        ...


_remote: Remote | None = None


def use_remote(remote: Remote) -> None:
    """Make `local` and `head` read all files through `remote` from now on."""
    global _remote
    _remote = remote


def is_remote() -> bool:
    """Whether the driver's files are on another node."""
    return _remote is not None


def local(path: Path) -> Path:
    """Return a local path to one of the driver's files or folders, copying it here if necessary.

    Open it at once: a copy may be evicted to make room for others.

    Raises:
        VSRError: the file or folder cannot be copied to this node.
    """
    return path if _remote is None else _remote.local(path)


def head(path: Path, count: int) -> bytes:
    """Read the first `count` bytes of a file (all if -1) without keeping a copy on this node.

    Raises:
        OSError: the file cannot be read.
    """
    if _remote is not None:
        return _remote.head(path, count)
    with path.open("rb") as file:
        return file.read(count)

"""Access to the driver's files from any node.

On the driver's node, and without a cluster, a path is used as it is. On another node, which does not see the driver's disk, the runtime
sets where files are copied from.
"""

from __future__ import annotations

from pathlib import Path
from typing import Protocol


class Remote(Protocol):
    """Access to the files of another node."""

    def local(self, path: Path) -> Path:
        """A local copy of a file or of a whole folder; the path itself if it does not exist there."""
        ...

    def head(self, path: Path, count: int) -> bytes:
        """The first bytes of a file."""
        ...


_remote: Remote | None = None


def use_remote(remote: Remote) -> None:
    """Resolve all paths on another node from now on."""
    global _remote
    _remote = remote


def is_remote() -> bool:
    """Whether the driver's files are on another node."""
    return _remote is not None


def local(path: Path) -> Path:
    """A local path to a file, or to a folder with all of its files. Open it at once: a copy may be removed to make room for others.

    Raises:
        VSRError: it cannot be copied to this node.
    """
    return path if _remote is None else _remote.local(path)


def head(path: Path, count: int) -> bytes:
    """The first `count` bytes of a file, or all of it if `count` is -1, without keeping a copy on this node.

    Raises:
        OSError: the file cannot be read.
    """
    if _remote is not None:
        return _remote.head(path, count)
    with path.open("rb") as file:
        return file.read(count)

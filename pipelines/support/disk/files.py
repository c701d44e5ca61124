"""Access to the driver's files from any node.

On the driver's node, and without a cluster, paths are used directly. Other nodes cannot see the
driver's disk, so the runtime installs a `Remote` there that copies the files.
"""

from __future__ import annotations

import shutil
import tempfile
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Protocol

from pipelines.support.disk import atomic, ownership


class Remote(Protocol):
    """Access to the files of another node."""

    def local(self, path: Path) -> Path:
        """Return a local copy of a file or folder, or `path` itself if the other node lacks it."""
        ...

    def head(self, path: Path, count: int) -> bytes:
        """Read the first `count` bytes of a file."""
        ...

    def send(self, source: Path, target: Path, previous: Path | None = None) -> None:
        """Copy a local file or folder to the other node atomically; see `publish`."""
        ...

    def enter_workspace(self) -> None:
        """Change to a folder that has the workspace's files at their relative paths."""
        ...

    def call(self, function: Callable[..., object], *arguments: object) -> None:
        """Call a function on the other node."""
        ...


_remote: Remote | None = None


def use_remote(remote: Remote) -> None:
    """Make `local` and `head` read all files through `remote` from now on."""
    global _remote
    _remote = remote


def remote() -> Remote | None:
    """Return what `use_remote` has installed; None on the driver's node."""
    return _remote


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


def enter_workspace() -> None:
    """On another node, make the relative paths in a user's code and options work."""
    if _remote is not None:
        _remote.enter_workspace()


def on_driver(function: Callable[..., object], *arguments: object) -> None:
    """Call a function where the driver's files are."""
    if _remote is None:
        function(*arguments)
    else:
        _remote.call(function, *arguments)


@contextmanager
def outgoing(path: Path, previous: Path | None = None) -> Iterator[Path]:
    """Yield a path to write a file or folder to, which then becomes the driver's `path`.

    An existing file there is renamed to `previous`, if that is given.
    """
    if _remote is not None:
        with tempfile.TemporaryDirectory(prefix="vsr-outgoing-") as folder:
            yield Path(folder, path.name)
            _remote.send(Path(folder, path.name), path, previous)
        return
    draft = atomic.temporary_path(path, ".partial")
    remove(draft)
    try:
        yield draft
        publish(draft, path, previous)
    finally:
        remove(draft)


def publish(draft: Path, path: Path, previous: Path | None) -> None:
    """Rename a finished file or folder to `path`, and what was there to `previous`, if given."""
    ownership.before_replacing(path, draft)
    if previous and path.exists():
        path.replace(previous)
    shutil.rmtree(path, ignore_errors=True)
    atomic.replace(draft, path)


def remove(path: Path) -> None:
    """Delete a file or folder, if it exists."""
    shutil.rmtree(path, ignore_errors=True)
    path.unlink(missing_ok=True)

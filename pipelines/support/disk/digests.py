"""SHA-256 hashes of files, cached while a file's size and modification time stay the same."""

from __future__ import annotations

import functools
import hashlib
import json
import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path


def sha256(path: Path) -> str:
    """The SHA-256 of a file, as hex digits."""
    status = path.stat()
    return _cached_sha256(path, status.st_size, status.st_mtime_ns)


def of_text(text: str) -> str:
    """The SHA-256 of a text in UTF-8, as hex digits."""
    return hashlib.sha256(text.encode()).hexdigest()


def md5(content: bytes) -> str:
    """The hash by which DVC would know a file with these bytes."""
    return hashlib.md5(content, usedforsecurity=False).hexdigest()


@functools.cache  # metrics verify their weights for every clip, and VGG16 has half a gigabyte
def _cached_sha256(path: Path, size: int, modified: int) -> str:
    return _of_content(path)


def _of_content(path: Path) -> str:
    with path.open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()


@contextmanager
def remembered(memory: Path) -> Iterator[Callable[[Path], str]]:
    """Yield a function like `sha256` whose cache persists in the JSON file `memory`.

    The cache only saves time, so a damaged or unwritable file is ignored. diskcache is not used,
    because it unpickles what it finds, so a workspace from someone else could run code.
    """
    known: dict[str, list[int | str]] = {}
    with suppress(OSError, ValueError, TypeError):
        known = dict(json.loads(memory.read_text()))
    new: dict[str, list[int | str]] = {}

    def digest(path: Path) -> str:
        status = path.stat()
        key = str(path.absolute())
        state: list[int | str] = [status.st_size, status.st_mtime_ns, status.st_ctime_ns]
        if known.get(key, [])[:-1] != state:
            known[key] = new[key] = [*state, _of_content(path)]
        return str(known[key][-1])

    yield digest
    if new:
        with suppress(OSError):
            memory.parent.mkdir(parents=True, exist_ok=True)
            # Several processes may write at once.
            partial = memory.with_name(f".{memory.name}.{os.getpid()}")
            partial.write_text(
                json.dumps({key: value for key, value in known.items() if os.path.exists(key)})
            )
            partial.replace(memory)


def files_below(folder: Path) -> Iterator[Path]:
    """Yield all files in a folder and its subfolders, sorted, skipping hidden ones.

    Symbolic links are followed, but not into a folder that was already visited.
    """
    seen = set()
    for parent, folders, names in os.walk(folder, followlinks=True):
        seen.add(os.path.realpath(parent))
        folders[:] = sorted(
            name
            for name in folders
            if name[0] != "." and os.path.realpath(Path(parent, name)) not in seen
        )
        yield from (
            path
            for name in sorted(names)
            if name[0] != "." and (path := Path(parent, name)).is_file()
        )

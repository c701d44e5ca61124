"""The SHA-256 of files, computed once while their size and time of modification stay the same."""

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
    return _hashed(path, status.st_size, status.st_mtime_ns)


def of_text(text: str) -> str:
    """The SHA-256 of a text in UTF-8, as hex digits."""
    return hashlib.sha256(text.encode()).hexdigest()


@functools.cache  # metrics verify their weights for every clip, and VGG16 has half a gigabyte
def _hashed(path: Path, size: int, modified: int) -> str:
    return _of_content(path)


def _of_content(path: Path) -> str:
    with path.open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()


@contextmanager
def remembered(memory: Path) -> Iterator[Callable[[Path], str]]:
    """Yield `sha256` with a memory that outlasts the process. The file `memory` only saves time, so it may be damaged or unwritable."""
    known: dict[str, list[int | str]] = {}
    with suppress(OSError, ValueError, TypeError):
        known = dict(json.loads(memory.read_text()))
    new: dict[str, list[int | str]] = {}

    def digest(path: Path) -> str:
        status, key = path.stat(), str(path.absolute())
        state: list[int | str] = [status.st_size, status.st_mtime_ns, status.st_ctime_ns]
        if known.get(key, [])[:-1] != state:
            known[key] = new[key] = [*state, _of_content(path)]
        return str(known[key][-1])

    yield digest
    if new:
        with suppress(OSError):
            memory.parent.mkdir(parents=True, exist_ok=True)
            partial = memory.with_name(
                f".{memory.name}.{os.getpid()}"
            )  # several processes may write at once
            partial.write_text(
                json.dumps({key: value for key, value in known.items() if os.path.exists(key)})
            )
            partial.replace(memory)


def files_below(folder: Path) -> Iterator[Path]:
    """The files at any depth in a folder, sorted, without hidden ones. Links are followed, to each folder once."""
    seen = set()
    for place, folders, names in os.walk(folder, followlinks=True):
        seen.add(os.path.realpath(place))
        folders[:] = sorted(
            name
            for name in folders
            if name[0] != "." and os.path.realpath(Path(place, name)) not in seen
        )
        yield from (
            path
            for name in sorted(names)
            if name[0] != "." and (path := Path(place, name)).is_file()
        )

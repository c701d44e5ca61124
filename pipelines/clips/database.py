"""Reads an LMDB of image files as if it were the folder that it was made from.

BasicSR, mmagic and KAIR write such databases.

The key `000/00000007`, or `000_00000007`, is the file `000/00000007.png`.
"""

from __future__ import annotations

import functools
import os
import re
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path, PurePosixPath
from typing import Any

from pipelines.clips.places import Entries, Folder, Place, index
from pipelines.clips.video.images import PICTURES
from pipelines.support.disk import files
from pipelines.support.errors import VSRError

DATA = "data.mdb"


@dataclass(frozen=True)
class Database(Folder):
    """A folder within an LMDB: `root` is the database's folder on disk, `path` at or below it."""

    root: Path

    def __truediv__(self, name: str) -> Database:
        return Database(self.path / name, self.root)

    def exists(self) -> bool:
        return self._inside in _contents(*self._identity)[1]

    def entries(self) -> Entries:
        """List the folder.

        Raises:
            VSRError: the database cannot be read, or holds no image files.
        """
        return _contents(*self._identity)[1].get(self._inside, Entries([], []))

    def head(self, name: str, count: int) -> bytes:
        """The first `count` bytes of an image file, or all if `count` is -1.

        Raises:
            VSRError: see `entries`; or there is no such file.
        """
        key = _contents(*self._identity)[0].get((self / name)._inside)
        if key is None:
            raise VSRError(f"{self / name} is no longer in its database: run the command again.")
        with _transaction(*self._identity) as transaction:
            return bytes(transaction.get(key)[: None if count < 0 else count])

    @property
    def _inside(self) -> str:
        return "/".join(self.path.relative_to(self.root).parts)

    @property
    def _identity(self) -> tuple[Path, int]:
        """The cache key of the connection: the data file's local path and the process id.

        The id keeps a forked process from using its parent's connection.
        """
        return files.local(self.root / DATA).resolve(), os.getpid()


def opened(place: Place) -> Place:
    """Return a `Database` if the place is a local folder that holds an LMDB, else the place."""
    return (
        Database(place.path, place.path)
        if type(place) is Folder and (place.path / DATA).is_file()
        else place
    )


@functools.cache
def _contents(file: Path, process: int) -> tuple[dict[str, bytes], dict[str, Entries]]:
    """Index an LMDB: the key of each image by file path, and the entries of each folder."""
    with _transaction(file, process) as transaction:
        keys = [bytes(key) for key in transaction.cursor().iternext(values=False)]
        first = bytes(transaction.get(keys[0])[:4]) if keys else b""
    if not first.startswith((b"\x89PNG", b"\xff\xd8\xff")):
        raise VSRError(
            f"the LMDB {file.parent} holds no PNG or JPEG files: "
            "give the folder of frames that it was made from."
        )
    paths = {_path(key.decode(errors="replace")): key for key in keys}
    for path in paths:
        if not {"", ".", ".."}.isdisjoint(path.split("/")):
            raise VSRError(
                f"the LMDB {file.parent} has the key {path!r}, which is not a valid path: "
                "give its folder of frames."
            )
    return paths, index(paths)


def _path(key: str) -> str:
    """The file path that an LMDB key stands for; `.png` is added if it has no image suffix."""
    path = key.replace("\\", "/")
    if "/" not in path:
        path = re.sub(r"_(\d+)$", r"/\1", path)
    return path if PurePosixPath(path).suffix.lower() in PICTURES else f"{path}.png"


@contextmanager
def _transaction(file: Path, process: int) -> Iterator[Any]:
    try:
        import lmdb
    except ImportError as error:
        raise VSRError(
            f"{file.parent} is an LMDB, which needs the package lmdb: `pip install lmdb`."
        ) from error
    try:
        with _connection(file, process).begin(buffers=True) as transaction:
            yield transaction
    except lmdb.Error as error:
        raise VSRError(
            f"{file} cannot be read as an LMDB ({str(error).rpartition(': ')[2]}): copy it again."
        ) from error


@functools.cache
def _connection(file: Path, process: int) -> Any:
    import lmdb

    connection = lmdb.open(str(file), subdir=False, readonly=True, lock=False, readahead=False)
    # The file is mapped into memory, so reading beyond its end would kill the process.
    if (connection.info()["last_pgno"] + 1) * connection.stat()["psize"] > file.stat().st_size:
        connection.close()
        raise VSRError(f"{file} is cut short: copy it again.")
    return connection

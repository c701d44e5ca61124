"""Computes the checksum of a folder of footage, and reads only the files that are new or changed.

A small database remembers each file's MD5 with its *stamp*: its size, and the times of its last
modification and change. It is plain SQLite: for half a million files, diskcache took 14.1 s of CPU
time to write and 5.3 s to read, against 1.9 s and 1.6 s.
"""

from __future__ import annotations

import hashlib
import json
import logging
import os
import sqlite3
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from functools import partial
from pathlib import Path

from pipelines.runtime.resources import cores
from pipelines.support.errors import VSRError

log = logging.getLogger(__name__)

_IGNORED = {".git", ".hg", ".dvc"}
_BATCH_FILES, _BATCH_BYTES = 4096, 2**28
"""The most work that a thread does at a time, and that an interruption loses."""
_THREADED_BYTES = 2**16
"""Below this mean file size, threads only wait for each other."""
_PROGRESS_SECONDS = 5.0
_ALL = b""
"""The path under which the checksum of the whole folder is remembered."""

File = tuple[str, str, int]
"""A file's path in the folder, a stamp that changes whenever it is written, and its size."""

_md5 = partial(hashlib.md5, usedforsecurity=False)


def folder_hash(folder: Path, memory: Path, label: str) -> str:
    """Hash the names and contents of all files below a folder.

    The result is DVC's hash of the folder, except that links to folders are followed.

    Args:
        memory: an SQLite file for the hashes of single files. It only saves time.
        label: the prefix of the progress lines.

    Raises:
        VSRError: a file or folder cannot be read.
    """
    progress = _reporter(label)
    with _naming_unreadable_files():
        files = _list_files(folder, progress)
        listing = _md5(os.fsencode("\0".join(f"{path}\0{stamp}" for path, stamp, _ in files)))
        with closing(_open_database(memory)) as database:
            query = "SELECT md5 FROM files WHERE path = ? AND stamp = ?"
            if row := database.execute(query, (_ALL, listing.hexdigest())).fetchone():
                return str(row[0])
            hashes = _hash_files(str(folder), files, database, progress)
            entries = [{"md5": hashes[path], "relpath": path} for path, _, _ in files]
            checksum = f"{_md5(json.dumps(entries).encode()).hexdigest()}.dir"
            _remember(database, [(_ALL, listing.hexdigest(), checksum)])
    return checksum


def file_hashes(folder: Path, memory: Path, label: str) -> dict[str, str]:
    """Return the MD5 of each file below a folder, by its relative path.

    The arguments and errors are those of `folder_hash`. A file that either function has already
    hashed is not read again.
    """
    progress = _reporter(label)
    with _naming_unreadable_files(), closing(_open_database(memory)) as database:
        return _hash_files(str(folder), _list_files(folder, progress), database, progress)


def file_stamps(folder: Path) -> dict[str, str]:
    """The stamp of each file below a folder, by its relative path. Raises like `folder_hash`."""
    with _naming_unreadable_files():
        return {path: stamp for path, stamp, _ in _list_files(folder, lambda text: None)}


@contextmanager
def _naming_unreadable_files() -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise VSRError(
            f"{error.filename} cannot be read ({error.strerror}): check the path and its permissions."
        ) from error


def _list_files(folder: Path, progress: Callable[[str], None]) -> list[File]:
    """All files below a folder, sorted by path."""
    files: list[File] = []
    for batch in _walk(str(folder), "", {*map(str, folder.resolve().parents)}):
        files += batch
        progress(f"found {len(files):,} files")
    return sorted(files)


def _walk(folder: str, prefix: str, above: set[str]) -> Iterator[list[File]]:
    """Yield the files below `folder`, one list per subfolder, with `prefix` before their paths.

    `above` has the real paths of the enclosing folders. A link to one of them is not followed,
    because the walk would never end.
    """
    files, folders = [], []
    with os.scandir(folder) as entries:
        for entry in entries:
            if entry.is_file():
                status = entry.stat()
                stamp = f"{status.st_size} {status.st_mtime_ns} {status.st_ctime_ns}"
                files.append((prefix + entry.name, stamp, status.st_size))
            elif entry.is_dir() and entry.name not in _IGNORED:
                folders.append(entry)
    yield files
    if folders:
        above = above | {os.path.realpath(folder)}
    for entry in folders:
        loops = entry.is_symlink() and os.path.realpath(entry.path) in above
        # A disk's `lost+found` is unreadable. `ingest` reports such a folder if it needs it.
        if not loops and os.access(entry.path, os.R_OK):
            yield from _walk(entry.path, f"{prefix}{entry.name}/", above)


def _hash_files(
    folder: str, files: list[File], database: sqlite3.Connection, progress: Callable[[str], None]
) -> dict[str, str]:
    """The MD5 of each file by path. A file is read only if the `database` lacks its stamp."""
    stamps = {path: stamp for path, stamp, _ in files}
    hashes: dict[str, str] = {}
    for encoded, stamp, md5 in database.execute("SELECT * FROM files"):
        path = os.fsdecode(encoded)
        if stamps.get(path) == stamp:
            hashes[path] = md5
    new = [file for file in files if file[0] not in hashes]
    mean = sum(size for _, _, size in new) // max(1, len(new))
    step = max(1, min(_BATCH_FILES, _BATCH_BYTES // max(1, mean)))

    def read(start: int) -> dict[str, str]:
        return {path: _hash_file(f"{folder}/{path}") for path, _, _ in new[start : start + step]}

    with ExitStack() as stack:
        threads = ThreadPoolExecutor(cores() if mean >= _THREADED_BYTES else 1)
        stack.callback(threads.shutdown, cancel_futures=True)
        for batch in threads.map(read, range(0, len(new), step)):
            hashes |= batch
            _remember(database, [(os.fsencode(path), stamps[path], batch[path]) for path in batch])
            progress(f"hashed {len(hashes):,} of {len(files):,} files")
    return hashes


def _hash_file(path: str) -> str:
    digest = _md5()
    with open(path, "rb", buffering=0) as file:
        while chunk := file.read(2**16):
            digest.update(chunk)
    return digest.hexdigest()


def _open_database(memory: Path) -> sqlite3.Connection:
    memory.parent.mkdir(parents=True, exist_ok=True)
    database = sqlite3.connect(memory, timeout=600)
    try:
        database.execute(
            "CREATE TABLE IF NOT EXISTS files (path PRIMARY KEY, stamp, md5) WITHOUT ROWID"
        )
    except sqlite3.DatabaseError as error:
        database.close()
        raise VSRError(f"{memory} cannot be used ({error}): delete it.") from error
    return database


def _remember(database: sqlite3.Connection, rows: list[tuple[bytes, str, str]]) -> None:
    with database:
        database.executemany("REPLACE INTO files VALUES (?, ?, ?)", rows)


def _reporter(label: str) -> Callable[[str], None]:
    """Return a function that prints a progress line, but at most one every few seconds."""
    began = time.monotonic()
    due = began + 1

    def progress(text: str) -> None:
        nonlocal due
        if (now := time.monotonic()) >= due:
            log.info(f"{label}: {text}")
            due = now + max(_PROGRESS_SECONDS, (now - began) / 20)

    return progress

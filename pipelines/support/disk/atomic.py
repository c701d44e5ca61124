"""Outputs that are published completely or not at all, and valid file names for them."""

from __future__ import annotations

import hashlib
import os
import shutil
import urllib.parse
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext, suppress
from pathlib import Path

from pipelines.support.disk import ownership
from pipelines.support.machine.system import POSIX

MAX_NAME_BYTES = 200
"""Maximum length of a file name. File systems allow 255 bytes, and temporary names are longer."""


def file_name(name: str) -> str:
    """A valid file name for any text: URL-quoted, and shortened if it is too long."""
    return shorten(urllib.parse.quote(name, safe=" ()"), name)


def shorten(name: str, whole: str) -> str:
    """Cut a file name to `MAX_NAME_BYTES`. A cut name ends in a hash of `whole` to stay unique."""
    if len(name.encode()) <= MAX_NAME_BYTES:
        return name
    kept = name.encode()[: MAX_NAME_BYTES - 17].decode(errors="ignore")
    return f"{kept}~{hashlib.sha256(whole.encode()).hexdigest()[:16]}"


def temporary_path(path: Path, suffix: str) -> Path:
    """A hidden sibling of `path`, under which a file or folder is built before it is renamed."""
    return path.with_name(f".{shorten(path.name, path.name)}{suffix}")


def write(path: Path, data: bytes, durable: bool = True) -> None:
    """Write a file atomically, replacing any older one. Only one process may write it at a time.

    Without `durable`, a power cut may damage it. That suits files which are checked before use.
    """
    partial = temporary_path(path, ".partial")
    try:
        partial.write_bytes(data)
        (replace if durable else os.replace)(partial, path)
    finally:
        partial.unlink(missing_ok=True)


def replace(source: Path, target: Path) -> None:
    """Rename a file or folder once its bytes are on the disk, so that it survives a power cut."""
    for path in [*source.rglob("*"), source] if source.is_dir() else [source]:
        _sync(path)
    os.replace(source, target)
    _sync(target.parent)


def _sync(path: Path) -> None:
    # Windows and some network file systems cannot sync a folder.
    with suppress(OSError) if not path.is_file() else nullcontext():
        descriptor = os.open(path, os.O_RDONLY if POSIX else os.O_RDWR)
        try:
            os.fsync(descriptor)
        finally:
            os.close(descriptor)


def exists(path: Path) -> bool:
    """Like `Path.exists`, which takes every error for a no.

    Raises:
        OSError: the name is too long, or a folder above it may not be read.
    """
    try:
        path.stat()
    except FileNotFoundError, NotADirectoryError:
        return False
    return True


_RECORD = ".made_from"


@contextmanager
def atomic_folder(
    path: Path, made_from: str | None = None, *, is_new: bool = False
) -> Iterator[Path]:
    """Yield a temporary folder, which replaces `path` if the block ends without an error.

    If `path` is an empty folder that cannot be replaced (a mount point, a link, or inside a
    read-only folder), the files are moved into it instead.

    Args:
        path: the new folder.
        made_from: a description of all inputs, to make the block resumable. Its files are then kept
            after an interruption or a full disk, and the next call with the same description yields
            the folder with them; the last file written may be incomplete.
        is_new: whether `path` must still be empty or missing at the end, as a command's destination.

    Raises:
        VSRError: `path` has a file that we did not write; see `ownership.py`.
    """
    in_place = _cannot_be_replaced(path)
    building = path / ".partial" if in_place else temporary_path(path, ".partial")
    record = building / _RECORD
    if made_from is None or not record.is_file() or record.read_text() != made_from:
        shutil.rmtree(building, ignore_errors=True)
        building.mkdir(parents=True)
        if made_from is not None:
            record.write_text(made_from)
    try:
        yield building
    except BaseException as error:
        # An interruption or a full disk is not a failure: the work can be resumed.
        failed = isinstance(error, Exception) and not isinstance(error, OSError)
        if made_from is None or failed or all(file == record for file in building.iterdir()):
            shutil.rmtree(building, ignore_errors=True)
        raise
    if is_new:
        ownership.refuse(path, ownership.names_in(path))
    record.unlink(missing_ok=True)
    ownership.before_replacing(path, building)
    if in_place:
        for file in sorted(building.iterdir()):
            replace(file, path / file.name)
        building.rmdir()
    else:
        shutil.rmtree(path, ignore_errors=True)
        replace(building, path)


def _cannot_be_replaced(path: Path) -> bool:
    """Whether `path` is an empty folder that cannot be renamed or removed."""
    if not path.is_dir() or any(entry.name != ".partial" for entry in path.iterdir()):
        return False
    return path.is_symlink() or os.path.ismount(path) or not os.access(path.parent, os.W_OK)

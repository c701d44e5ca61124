"""A node's least-recently-used cache of the driver's files, shared by the node's workers."""

from __future__ import annotations

import hashlib
import os
import shutil
import tempfile
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

import filelock

from pipelines.support import settings
from pipelines.support.disk import checks, shared_lock
from pipelines.support.errors import VSRError

VARIABLE = settings.NODE_CACHE.name

_MAX_HELD = 16
"""The number of most recently requested entries that a process protects from eviction.

It may not have opened all of their files yet. An open file survives its removal.
"""
_DISCARDED = ".discarded"
_HOLDERS = ".holder"
"""The name of the shared lock inside an entry."""
_locked_entries: deque[int] = deque()
"""File descriptors of the held entries, each with a shared lock."""

CHUNK_BYTES = 8 * 2**20
"""Size of the chunks in which files travel between nodes."""

Fetch = Callable[[Path, int], Iterable[bytes]]
"""A function that yields the chunks of a file, given its path and its size in bytes."""


class DamagedCopy(VSRError):
    """A node's copy of a file lacks the digest that the driver has recorded."""


def ahead[T](requests: Iterable[T], count: int) -> Iterator[T]:
    """Yield the items of `requests` in order, each after up to `count` - 1 more have been taken.

    `requests` is meant to be a generator that starts a download or a call for each item. So up to
    `count` of them run at a time, while the caller waits for the oldest.
    """
    started: deque[T] = deque()
    for request in requests:
        started.append(request)
        if len(started) == count:
            yield started.popleft()
    yield from started


@dataclass(frozen=True)
class RemoteFiles:
    """A file or folder on the driver's node.

    Args:
        path: the path on the driver's node.
        files: (size in bytes, MD5) of each file by its path within the folder, `""` for a single
            file.
        workspace: the folder from which `key` counts the path, if the path lies in it.
    """

    path: Path
    files: Mapping[str, tuple[int, str]]
    workspace: Path | None = None

    @property
    def bytes(self) -> int:
        """The total size of the files in bytes."""
        return sum(size for size, *_ in self.files.values())

    @property
    def key(self) -> str:
        """Name of the cache entry, which changes when the content of a file does.

        It does not depend on where the workspace lies. DVC runs each point of a sweep in a folder of
        its own, and all of them share the entry.
        """
        path = self.path
        if self.workspace and path.is_relative_to(self.workspace):
            path = path.relative_to(self.workspace)
        identity = repr((str(path), sorted(self.files.items())))
        return hashlib.sha256(identity.encode()).hexdigest()[:32]


@dataclass(frozen=True)
class Cache:
    """A cache folder with one entry per `RemoteFiles.key`.

    Args:
        folder: shared by all workers of the node.
        capacity: the size limit in bytes. Entries that processes still hold may exceed it.
    """

    folder: Path
    capacity: int

    @staticmethod
    def of_this_node() -> Cache:
        """Open this node's cache, in the system's temporary folder.

        Its capacity is `VSR_NODE_CACHE` GB, by default half of the disk space available to it.

        Raises:
            VSRError: `VSR_NODE_CACHE` is not a positive number.
        """
        folder = Path(tempfile.gettempdir()) / f"vsr-copies-{os.getuid()}"
        folder.mkdir(parents=True, exist_ok=True)
        if gigabytes := settings.NODE_CACHE.get():
            return Cache(folder, int(gigabytes * 1e9))
        used = sum(size for _, size, _ in _entries(folder))
        return Cache(folder, (shutil.disk_usage(folder).free + used) // 2)

    def get(
        self, remote: RemoteFiles, fetch: Fetch, is_whole: Callable[[Path], bool] | None = None
    ) -> Path:
        """Return the path of this node's copy of a file or folder, fetching it if it is missing.

        Args:
            remote: the file or folder on the driver's node.
            fetch: yields the chunks of one of its files.
            is_whole: checks the copy at a given path, whether it is new or was in the cache.

        Raises:
            DamagedCopy: `is_whole` rejects the copy, which is then removed.
            VSRError: the files do not fit, or one changes while it is fetched.
        """
        entry = self.folder / remote.key
        with _entry_lock(entry):
            while not _hold(entry):
                self._make_room(remote)
                self._fetch(remote, entry, fetch)
            if is_whole and not is_whole(entry / remote.path.name):
                shutil.rmtree(entry)
                raise DamagedCopy(f"{remote.path} is damaged: {checks.REMEDY}")
        return entry / remote.path.name

    def _fetch(self, remote: RemoteFiles, entry: Path, fetch: Fetch) -> None:
        partial = entry.with_suffix(".partial")
        shutil.rmtree(partial, ignore_errors=True)  # left by a killed process
        try:
            for name, (size, *_) in remote.files.items():
                target = partial / remote.path.name / name
                target.parent.mkdir(parents=True, exist_ok=True)
                with target.open("wb") as file:
                    for chunk in fetch(remote.path / name, size):
                        file.write(chunk)
                if target.stat().st_size != size:
                    raise VSRError(
                        f"{remote.path / name} changed while it was copied to {self.folder}: run "
                        "the command again."
                    )
            partial.rename(entry)
        except OSError as error:
            raise VSRError(
                f"{remote.path} cannot be copied to {self.folder} ({error.strerror or error}): "
                f"free some disk space there, or set {VARIABLE} on this node to fewer GB."
            ) from error
        finally:
            shutil.rmtree(partial, ignore_errors=True)

    def _make_room(self, remote: RemoteFiles) -> None:
        """Remove the least recently used entries until the files fit."""
        if remote.bytes > self.capacity:
            raise VSRError(
                f"{remote.path} has {remote.bytes / 1e9:.3g} GB, but the file cache of this node "
                f"holds only {self.capacity / 1e9:.3g} GB: increase {VARIABLE} there."
            )
        entries = _entries(self.folder)
        used = sum(size for _, size, _ in entries)
        for _, size, entry in entries:
            if used + remote.bytes <= self.capacity:
                break
            # OSError: another process is requesting the entry, or has discarded it.
            with suppress(OSError), _entry_lock(entry).acquire(blocking=False):
                if not shared_lock.is_held(entry, _HOLDERS):
                    entry.rename(entry.with_suffix(_DISCARDED))  # never seen partly removed
                    used -= size
        for discarded in self.folder.glob(f"*{_DISCARDED}"):  # including those of killed processes
            shutil.rmtree(discarded, ignore_errors=True)


def _entries(folder: Path) -> list[tuple[float, int, Path]]:
    """(time of the last request, size in bytes, path) of every entry, least recently used first."""
    entries = []
    for entry in folder.iterdir():
        with suppress(FileNotFoundError):  # removed by another process
            if not entry.suffix:
                size = sum(file.stat().st_size for file in entry.rglob("*") if file.is_file())
                entries.append((entry.stat().st_mtime, size, entry))
    return sorted(entries)


def _hold(entry: Path) -> bool:
    """Protect an entry from eviction for this process's next `_MAX_HELD` requests.

    The caller must hold `_entry_lock`. Returns whether the entry exists.
    """
    try:
        _locked_entries.append(shared_lock.acquire(entry, _HOLDERS))
    except FileNotFoundError:
        return False
    while len(_locked_entries) > _MAX_HELD:
        os.close(_locked_entries.popleft())
    os.utime(entry)
    return True


def _entry_lock(entry: Path) -> filelock.BaseFileLock:
    """The exclusive lock under which an entry is fetched, held or discarded.

    Lock files are never removed. Entries share them, so that there are at most 256. The lock is
    re-entrant, because a fetch may discard another entry with the same lock file.
    """
    return filelock.FileLock(entry.with_name(f"{entry.name[:2]}.lock"), is_singleton=True)

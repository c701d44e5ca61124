"""Reads DVC's cache and fills it from the remote, comparing every file with its MD5.

DVC trusts a cached file once it is read-only, and treats a failed download as a missing file.
"""

from __future__ import annotations

import hashlib
import json
import logging
import os
import shutil
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from functools import cached_property, partial
from pathlib import Path
from typing import TYPE_CHECKING, Any
from uuid import uuid4

import tenacity

from pipelines.support.disk import atomic
from pipelines.support.errors import VSRError

if TYPE_CHECKING:
    from dvc.repo import Repo

log = logging.getLogger(__name__)

retry = tenacity.Retrying(
    stop=tenacity.stop_after_attempt(3),
    wait=tenacity.wait_exponential(exp_base=4),
    before_sleep=tenacity.before_sleep_log(log, logging.DEBUG, exc_info=True),
    reraise=True,
)
"""Calls a transfer again 1 s and 4 s after any error, since each kind of remote has its own."""

_FOLDER = ".dir"
"""The suffix of a folder's MD5, under which DVC stores the list of its files."""
_DOWNLOADS = 8


def md5_of(path: Path) -> str:
    """The MD5 of a file's bytes, whatever DVC remembers about it."""
    with path.open("rb") as file:
        return hashlib.file_digest(file, partial(hashlib.md5, usedforsecurity=False)).hexdigest()


def has_md5(path: Path, md5: str) -> bool:
    """Whether a file exists and has this MD5."""
    return path.is_file() and md5_of(path) == md5.removesuffix(_FOLDER)


def remote_error(reason: object) -> VSRError:
    """The error for a remote that fails, from an exception or its text."""
    text = " ".join(str(reason).split())[:300] or type(reason).__name__
    return VSRError(
        f"the DVC remote cannot be used ({text}): check its address and keys, and run the same "
        "command again."
    )


class Cache:
    """The cache of a DVC repository. With `pull`, missing files come from its default remote.

    Methods raise `VSRError` if that remote fails, or has a damaged copy.
    """

    def __init__(self, repo: Repo, *, pull: bool = True) -> None:
        self._repo, self._objects = repo, repo.cache.local
        self._pull = pull and bool(repo.config["core"].get("remote"))

    def path(self, md5: str) -> Path:
        """Where the cache keeps the file with this MD5."""
        return Path(self._objects.oid_to_path(md5))

    def all(self) -> list[str]:
        """The MD5 of every file in the cache."""
        return [file.parent.name + file.name for file in Path(self._objects.path).glob("??/[!.]*")]

    def check(self, md5: str) -> bool:
        """Whether the cache has an intact file with this MD5.

        A damaged file is deleted, because DVC would otherwise reuse it.
        """
        if has_md5(self.path(md5), md5):
            return True
        if self.path(md5).exists():
            self.path(md5).unlink(missing_ok=True)
            log.warning("%s was damaged, and is removed from DVC's cache.", self.path(md5))
        return False

    def fetch(self, md5s: Iterable[str]) -> bool:
        """Download those of the files that the cache lacks, and return whether it has all now."""
        missing = [md5 for md5 in set(md5s) if not self.check(md5)]
        if not missing or not self._pull:
            return not missing
        try:
            with ThreadPoolExecutor(_DOWNLOADS) as threads:
                downloads = [partial(self._download, self._remote, md5) for md5 in missing]
                return all(threads.map(retry, downloads))
        except VSRError:
            raise
        except Exception as error:
            raise remote_error(error) from error

    def is_on_remote(self, md5: str) -> bool:
        """Whether `fetch` could download a file."""
        try:
            return self._pull and retry(lambda: bool(self._remote.exists(md5)))
        except Exception as error:
            raise remote_error(error) from error

    def files(self, output: Path, md5: str) -> dict[Path, str] | None:
        """The MD5 of each file of an output; None for a folder whose list cannot be found."""
        if not md5.endswith(_FOLDER):
            return {output: md5}
        if not self.fetch([md5]):
            return None
        listed = json.loads(self.path(md5).read_bytes())
        return {output / entry["relpath"]: entry["md5"] for entry in listed}

    def fetch_output(self, md5: str) -> bool:
        """Download the files of an output that the cache lacks, and return whether it has all now."""
        files = self.files(Path(), md5)
        return files is not None and self.fetch(files.values())

    def add(self, source: Path, md5: str) -> bool:
        """Copy a file into the cache if its content has this MD5, and return whether it does."""
        return source.is_file() and self._store(md5, partial(shutil.copyfile, source))

    @property
    def prefers_hard_links(self) -> bool:
        """Whether DVC links new outputs into the cache. It asks only the first `cache.type`."""
        return bool(self._objects.cache_types[0] == "hardlink")

    def drop_second_copy(self, output: Path, md5: str) -> None:
        """Replace the cache's own copy of an output's file by a hard link to that file.

        DVC links only files that are new to its cache. So a stage that makes the same bytes again
        leaves them on the disk twice. Nothing is done if the file does not have this MD5, or if the
        cached file is also another output.

        Raises:
            OSError: a file is missing, or the cache is on a disk that cannot link to it.
        """
        cached = self.path(md5)
        if cached.stat().st_nlink > 1 or output.is_symlink() or not output.stat().st_size:
            return
        self._store(md5, partial(os.link, output))

    def add_bytes(self, content: bytes, md5: str) -> bool:
        """Like `add`, for the content of a file."""
        return self._store(md5, lambda draft: Path(draft).write_bytes(content))

    @cached_property
    def _remote(self) -> Any:
        return self._repo.cloud.get_remote_odb()

    def _download(self, remote: Any, md5: str) -> bool:
        source = remote.oid_to_path(md5)
        try:
            whole = self._store(md5, partial(remote.fs.get_file, source))
        except FileNotFoundError:
            return False
        if not whole:
            raise VSRError(
                f"{source} of the DVC remote is damaged: delete it there, and run `dvc push` in a "
                "workspace that has the file, or the same command to make it again."
            )
        return True

    def _store(self, md5: str, write: Callable[[str], object]) -> bool:
        target = self.path(md5)
        self._objects.makedirs(str(target.parent))
        draft = target.with_name(f".{uuid4().hex}.tmp")
        try:
            write(str(draft))
            if not has_md5(draft, md5):
                return False
            self._objects.protect(os.fspath(draft))
            atomic.replace(draft, target)
        finally:
            draft.unlink(missing_ok=True)
        return True

"""The default DVC remote as a source of the driver's files for other nodes.

A cluster of many nodes would wait for the network of the driver's node, while a bucket serves all of them at once. DVC names the objects of
a remote by their hash, so an object has exactly the bytes of the file.
"""

from __future__ import annotations

import urllib.request
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import cache
from http.client import HTTPException
from pathlib import Path
from typing import Any

from pipelines.runtime.ray.file_cache import CHUNK_BYTES, ahead

_SECONDS_VALID = 3600
_TIMEOUT = 10.0
_CONNECTIONS = 8


def signed_address(path: Path, root: Path) -> str | None:
    """A web address where anyone can download a file for an hour. It contains a signature, but no secret.

    Args:
        path: a file that DVC has hashed. The remote may still lack it: the address is made without asking the remote.
        root: the repository.

    Returns:
        None if there is no remote that can sign addresses, no access to it, or no hash of the file as it is now.
    """
    found = _remote(root)
    if found is None:
        return None
    repo, objects = found
    _, digest = repo.state.get(str(path), repo.fs)
    return None if digest is None else _signed(objects, digest.value)


def trial_address(root: Path) -> str | None:
    """`signed_address` of an object that no remote has, for `fault`."""
    found = _remote(root)
    return None if found is None else _signed(found[1], "0" * 32)


def fault(address: str) -> str | None:
    """Why this node cannot download from the remote of a `trial_address`; None if it can."""
    try:
        _get(address, 0, 1)
    except OSError as error:
        return None if getattr(error, "code", None) == 404 else str(error)
    return None


def _signed(objects: Any, digest: str) -> str | None:
    from botocore.exceptions import BotoCoreError

    try:
        return str(objects.fs.sign(objects.oid_to_path(digest), expiration=_SECONDS_VALID))
    except (BotoCoreError, NotImplementedError):  # no credentials; a folder as remote
        return None


def download(address: str, size: int) -> Iterator[bytes]:
    """A file of `size` bytes in chunks, several of which are requested at the same time.

    Raises:
        OSError: the server lacks the file, does not answer or breaks off.
    """
    with ThreadPoolExecutor(_CONNECTIONS) as pool:
        starts = range(0, size, CHUNK_BYTES)
        for chunk in ahead(
            (pool.submit(_get, address, start, min(start + CHUNK_BYTES, size)) for start in starts),
            _CONNECTIONS,
        ):
            yield chunk.result()


def _get(address: str, start: int, end: int) -> bytes:
    request = urllib.request.Request(address, headers={"Range": f"bytes={start}-{end - 1}"})
    try:
        with urllib.request.urlopen(request, timeout=_TIMEOUT) as answer:
            data: bytes = answer.read()
    except HTTPException as error:
        raise ConnectionError(f"the answer broke off ({type(error).__name__})") from error
    if len(data) != end - start:
        raise ConnectionError(f"{len(data)} instead of {end - start} bytes")
    return data


@cache
def _remote(root: Path) -> tuple[Any, Any] | None:
    """The repository and the objects of its default remote."""
    from dvc.exceptions import DvcException
    from dvc.repo import Repo

    try:
        repo = Repo(str(root))
        return repo, repo.cloud.get_remote_odb()
    except DvcException:  # there is none
        return None

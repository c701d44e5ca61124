"""Lets other nodes download the driver's files from the default DVC remote.

The driver's network link would be the bottleneck of a large cluster, whereas a bucket serves all
nodes at once. DVC names the objects of a remote by their hash, so an object has exactly the bytes
of the file.
"""

from __future__ import annotations

import urllib.request
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import cache
from http import HTTPStatus
from http.client import HTTPException
from pathlib import Path
from typing import Any
from urllib.error import HTTPError

from pipelines.runtime.ray.file_cache import CHUNK_BYTES, ahead

_SECONDS_VALID = 3600
_TIMEOUT = 10.0
_CONNECTIONS = 8


def signed_address(path: Path, root: Path) -> str | None:
    """Return a presigned URL from which anyone can download a file for an hour.

    The URL contains a signature, but no secret.

    Args:
        path: a file that DVC has hashed. The remote may still lack it: the address is made without
            asking the remote.
        root: the repository.

    Returns:
        The URL, or None if there is no remote that can sign URLs, no credentials for it, or no hash
        of the file's current content.
    """
    remote = _remote(root)
    if remote is None:
        return None
    repo, objects = remote
    _, digest = repo.state.get(str(path), repo.fs)
    return None if digest is None else _sign(objects, digest.value)


def trial_address(root: Path) -> str | None:
    """Return a presigned URL of a nonexistent object, with which `fault` tests access.

    Returns None if the remote cannot sign URLs, or there is none.
    """
    remote = _remote(root)
    return None if remote is None else _sign(remote[1], "0" * 32)


def fault(address: str) -> str | None:
    """Test whether this node reaches the DVC remote. Returns the error's text, or None if it does.

    `address` comes from `trial_address`, so the answer "not found" counts as success.
    """
    try:
        _get(address, 0, 1)
    except OSError as error:
        return None if is_missing(error) else str(error)
    return None


def is_missing(error: OSError) -> bool:
    """Whether a download failed only because the remote lacks the file, and did not refuse it."""
    return isinstance(error, HTTPError) and error.code == HTTPStatus.NOT_FOUND


def _sign(objects: Any, digest: str) -> str | None:
    from botocore.exceptions import BotoCoreError

    try:
        return str(objects.fs.sign(objects.oid_to_path(digest), expiration=_SECONDS_VALID))
    except BotoCoreError, NotImplementedError:  # no credentials, or the remote is a folder
        return None


def download(address: str, size: int) -> Iterator[bytes]:
    """Yield a file of `size` bytes in chunks, requesting several chunks in parallel.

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
    """The DVC repository and the object database of its default remote; None if there is none."""
    from dvc.exceptions import DvcException
    from dvc.repo import Repo

    try:
        repo = Repo(str(root))
        objects = repo.cloud.get_remote_odb()
    except DvcException:  # there is none
        return None
    if objects.fs.protocol == "s3":
        # In older regions, botocore signs URLs with version 2. S3 refuses those for objects that
        # are encrypted with KMS.
        objects.fs.fs_args.setdefault("config_kwargs", {})["signature_version"] = "s3v4"
    return repo, objects

"""Downloads and verifies files. A file appears under its name only when it is complete and correct."""

from __future__ import annotations

import hashlib
import os
import sys
import tempfile
from pathlib import Path

from pipelines.errors import VSRError

_CHUNK = 2**20
_TIMEOUT = 30.0


class Unreachable(Exception):
    """The file cannot be downloaded; the message is a short reason."""


def download(name: str, url: str, target: Path, sha256: str) -> None:
    """Download a file to a temporary name next to the target, verify it and rename it.

    Args:
        name: name of the weights, for the error message.
        url: address of the file.
        target: path to save it to.
        sha256: the first digits of its sha256.

    Raises:
        VSRError: the downloaded file is not the published one.
        Unreachable: there is no file, or the connection fails.
    """
    target.parent.mkdir(parents=True, exist_ok=True)
    descriptor, temporary = tempfile.mkstemp(prefix=f".{target.name}-", dir=target.parent)
    os.close(descriptor)
    partial = Path(temporary)
    try:
        _fetch(url, partial)
        with partial.open("rb") as file:
            actual = hashlib.file_digest(file, "sha256").hexdigest()
        if not actual.startswith(sha256):
            raise VSRError(
                f"{url} is not the published {name} (its sha256 starts with {actual[:12]}, not {sha256[:12]}) and was deleted: "
                "check whether a proxy replaces downloads, then try again."
            )
        partial.chmod(0o644)
        partial.replace(target)
    finally:
        partial.unlink(missing_ok=True)


def _fetch(url: str, file: Path) -> None:
    """Download to a file, with a progress bar on a terminal."""
    # Imported here to keep the start of commands and workers short.
    import requests
    from pooch import HTTPDownloader

    print(f"downloading {url}", file=sys.stderr, flush=True)
    try:
        HTTPDownloader(progressbar=sys.stderr.isatty(), chunk_size=_CHUNK, timeout=_TIMEOUT)(url, str(file), None)
    except requests.RequestException as error:
        if error.response is not None:
            raise Unreachable(f"HTTP {error.response.status_code}") from error
        cause: BaseException = error
        while cause.__context__ is not None:  # the first error, e.g. of the socket, has the clearest message
            cause = cause.__context__
        raise Unreachable(str(cause) or type(cause).__name__) from error

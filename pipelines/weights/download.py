"""Downloads and verifies files. A file gets its final name only when it is complete and correct."""

from __future__ import annotations

import os
import tempfile
from contextlib import suppress
from pathlib import Path

from pipelines.support.disk import atomic
from pipelines.support.disk.digests import sha256 as digest
from pipelines.support.disk.downloads import fetch
from pipelines.support.errors import VSRError


class WrongChecksum(VSRError):
    """A downloaded file is not the published one."""


def download(name: str, url: str, target: Path, sha256: str) -> None:
    """Download a file to a temporary name next to the target, verify it and rename it.

    A download that breaks off is resumed by the next call.

    Args:
        name: name of the weights, for the error message.
        url: address of the file.
        target: path to save it to.
        sha256: the expected sha256, or its first digits.

    Raises:
        WrongChecksum: the downloaded file is not the published one.
        Unreachable: there is no file, or the connection fails.
    """
    target.parent.mkdir(parents=True, exist_ok=True)
    descriptor, temporary = tempfile.mkstemp(prefix=f".{target.name}-", dir=target.parent)
    os.close(descriptor)
    partial = Path(temporary)
    # Renaming claims the unfinished file, so that two processes never append to the same one.
    unfinished = atomic.temporary_path(target, ".partial")
    with suppress(FileNotFoundError):
        unfinished.replace(partial)
    try:
        try:
            fetch(url, partial)
        except BaseException:
            if partial.stat().st_size:
                partial.replace(unfinished)
            raise
        actual = digest(partial)
        if not actual.startswith(sha256):
            raise WrongChecksum(
                f"{url} is not the published {name} (its sha256 starts with {actual[:12]}, not "
                f"{sha256[:12]}) and was deleted: check whether a proxy replaces downloads, then "
                "try again."
            )
        partial.chmod(0o644)
        atomic.replace(partial, target)
    finally:
        partial.unlink(missing_ok=True)

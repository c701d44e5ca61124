"""Copies checkpoints to object storage, so that a training survives losing the driver's disk."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from pipelines.runtime.ray.periodic import repeating
from pipelines.support import settings
from pipelines.support.errors import VSRError

VARIABLE = settings.CHECKPOINTS.name

_SECONDS = 5.0


@contextmanager
def copying(checkpoint: Path, say: Callable[[str], None]) -> Iterator[None]:
    """Upload a checkpoint to `VSR_CHECKPOINTS` whenever it changes during the block.

    If the local file is missing, an earlier copy is downloaded first. The copy is named after the
    checkpoint and its folder, and is never deleted. Does nothing if the variable is unset.

    Args:
        say: prints a message if a checkpoint cannot be copied; this does not end the training.

    Raises:
        VSRError: `VSR_CHECKPOINTS` is not an address that can be read and written.
    """
    address = settings.CHECKPOINTS.get()
    if not address:
        yield
        return
    from pyarrow import fs  # imported here because most runs do not need it

    shown = address.rpartition("@")[2]  # without credentials
    try:
        store, folder = fs.FileSystem.from_uri(address)
        store.create_dir(f"{folder}/{checkpoint.parent.name}")  # fails early without write access
        copy = f"{folder}/{checkpoint.parent.name}/{checkpoint.name}"
        if not checkpoint.is_file() and store.get_file_info(copy).type == fs.FileType.File:
            partial = checkpoint.with_name(checkpoint.name + ".partial")
            fs.copy_files(
                copy,
                str(partial),
                source_filesystem=store,
                destination_filesystem=fs.LocalFileSystem(),
            )
            os.replace(partial, checkpoint)
            say(f"fetched the checkpoint from {shown}")
    except (OSError, ValueError) as error:  # ValueError: not an address
        raise VSRError(
            f"{VARIABLE} is {shown!r}, which cannot be used ({_reason(error)}): set it to an "
            "address such as s3://bucket/prefix, and check its keys."
        ) from error

    uploaded = reported = _version(checkpoint)

    def upload() -> None:
        """Upload the checkpoint if it has changed since the last upload."""
        nonlocal uploaded, reported
        if (version := _version(checkpoint)) == uploaded:
            return
        try:
            fs.copy_files(
                str(checkpoint),
                copy,
                source_filesystem=fs.LocalFileSystem(),
                destination_filesystem=store,
            )
        except OSError as error:
            if version != reported:
                say(
                    f"the checkpoint cannot be copied to {shown} ({_reason(error)}); the training "
                    "continues"
                )
            reported = version
        else:
            uploaded = version

    with repeating(upload, _SECONDS):
        yield


def _version(checkpoint: Path) -> int | None:
    return checkpoint.stat().st_mtime_ns if checkpoint.is_file() else None


def _reason(error: Exception) -> str:
    """The last part of Arrow's message, which begins with the request."""
    return str(error).rpartition(": ")[2]

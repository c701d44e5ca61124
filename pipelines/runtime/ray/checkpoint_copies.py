"""Copies checkpoints to object storage, so that a training survives losing the driver's disk."""

from __future__ import annotations

import shutil
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from pipelines.runtime.periodic import Backoff, repeating
from pipelines.runtime.ray.file_cache import CHUNK_BYTES
from pipelines.runtime.storage.cache import retry
from pipelines.support import settings
from pipelines.support.disk import atomic
from pipelines.support.errors import VSRError
from pipelines.training.state import is_damaged

VARIABLE = settings.CHECKPOINTS.name

_POLL_SECONDS = 0.1
"""Short, since a job that is killed loses the steps of a checkpoint that has no copy yet."""
_RETRY_SECONDS = 5.0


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
            retry(lambda: _download(store, copy, checkpoint))
            say(f"fetched the checkpoint from {shown}")
    except (OSError, ValueError) as error:  # ValueError: not an address
        raise VSRError(
            f"{VARIABLE} is {shown!r}, which cannot be used ({_reason(error)}): set it to an "
            "address such as s3://bucket/prefix, and check its keys."
        ) from error

    uploaded = reported = _version(checkpoint)
    backoff = Backoff(_RETRY_SECONDS)

    def upload() -> None:
        """Upload the checkpoint if it has changed since the last upload.

        A new checkpoint is tried at once, and one that has failed after longer and longer pauses.
        """
        nonlocal uploaded, reported
        if (version := _version(checkpoint)) == uploaded:
            return
        if version == reported and not backoff.is_due:
            return
        try:
            _upload(checkpoint, store, copy)
        except OSError as error:
            if version != reported:
                say(
                    f"the checkpoint cannot be copied to {shown} ({_reason(error)}); the training "
                    "continues"
                )
            reported = version
            backoff.note_failure()
        else:
            uploaded = version
            backoff.reset()

    with repeating(upload, _POLL_SECONDS):
        try:
            yield
        finally:
            backoff.reset()  # the last attempt is always made


def _download(store: Any, copy: str, checkpoint: Path) -> None:
    partial = checkpoint.with_name(checkpoint.name + ".partial")
    try:
        with store.open_input_stream(copy) as source, partial.open("w+b") as target:
            shutil.copyfileobj(source, target, CHUNK_BYTES)
            if is_damaged(target):
                raise VSRError(
                    f"the checkpoint {copy} in {VARIABLE} is damaged: delete it to start over."
                )
        atomic.replace(partial, checkpoint)
    finally:
        partial.unlink(missing_ok=True)


def _upload(checkpoint: Path, store: Any, copy: str) -> None:
    """Replace the copy by the whole checkpoint, or raise `OSError` and leave it as it is."""
    # An object of a bucket appears only when it is complete.
    draft = f"{copy}.partial" if store.type_name == "local" else copy
    with checkpoint.open("rb") as source:
        if is_damaged(source):
            raise OSError("it is damaged")
        source.seek(0)
        with store.open_output_stream(draft) as target:
            while chunk := source.read(8 * CHUNK_BYTES):
                target.write(chunk)
                target.flush()  # Arrow would hold all that it has yet to send
        # Arrow can miss a refused part. The end of an archive has the CRCs of all its tensors.
        end = source.seek(max(0, source.tell() - 2**20))
        with store.open_input_file(draft) as sent:
            sent.seek(end)
            if sent.read() != source.read():
                raise OSError("the upload was not stored")
    if draft != copy:
        atomic.replace(Path(draft), Path(copy))


def _version(checkpoint: Path) -> int | None:
    """The checkpoint's modification time, which shows when it is replaced; None if missing."""
    return checkpoint.stat().st_mtime_ns if checkpoint.is_file() else None


def _reason(error: Exception) -> str:
    """The last part of Arrow's message, which begins with the request."""
    return str(error).rpartition(": ")[2]

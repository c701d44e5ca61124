"""Identifies a file of weights by its tensors.

A saved network also states its options, as they were written. Writing out a default therefore
changes the file's MD5, but not what the network computes. The options that have an effect are in a
key anyway, as settings.
"""

from __future__ import annotations

import hashlib
import json
from contextlib import suppress
from pathlib import Path

from pipelines.runtime.storage.cache import Cache
from pipelines.support.disk import atomic

_MEMORY = Path(".vsr", "tensors")
"""The folder that remembers each digest by the file's MD5, since a large network takes seconds."""
_METADATA = "vsr"
"""`models.checkpoints.METADATA`, whose module imports torch."""


def digest_of_cached(root: Path, cache: Cache, md5: str) -> str:
    """Like `digest_of`, for the safetensors file with this MD5 in DVC's local cache.

    The digest is remembered in the workspace `root`, so each file is read once. If it is not
    remembered and the cache lacks the file, `md5` itself is returned.
    """
    note = root / _MEMORY / md5
    with suppress(OSError):
        return note.read_text()
    if not cache.check(md5):
        return md5
    digest = digest_of(cache.path(md5))
    with suppress(OSError):  # a reviewer's copy may be read-only
        note.parent.mkdir(parents=True, exist_ok=True)
        atomic.write(note, digest.encode())
    return digest


def digest_of(file: Path) -> str:
    """The SHA-256 of a safetensors file without the network's options.

    The format is the length of a JSON header in 8 bytes, that header, and the tensors' bytes
    (github.com/huggingface/safetensors, "Format").
    """
    with file.open("rb") as stream:
        header = json.loads(stream.read(int.from_bytes(stream.read(8), "little")))
        described = json.loads(header.pop("__metadata__", {}).get(_METADATA, "{}"))
        described.pop("options", None)
        digest = hashlib.sha256(json.dumps([header, described], sort_keys=True).encode())
        while chunk := stream.read(2**20):
            digest.update(chunk)
    return digest.hexdigest()

"""Compares a saved network's weights with the SHA-256 in `model.json`, the record beside them.

A safetensors file has no checksum of its own, so a damaged one loads and gives wrong frames.
"""

from __future__ import annotations

import hashlib
import json
from pathlib import Path

_WEIGHTS = "model.safetensors"
_RECORD = "model.json"


def check_weights(path: Path) -> None:
    """Raise `ValueError` if a record beside a file of weights gives it another SHA-256."""
    expected = _recorded_sha256(path)
    if expected is None:
        return
    with path.open("rb") as file:
        actual = hashlib.file_digest(file, "sha256").hexdigest()
    if actual != expected:
        raise ValueError(
            f"{path} is damaged or was replaced, as its SHA-256 is not the one in {_RECORD} beside "
            "it: run `vsr doctor --verify` in its workspace, or copy it again. To use it as it is, "
            "give it another name."
        )


def _recorded_sha256(path: Path) -> str | None:
    """The SHA-256 that the record beside a file gives it; None without such a record of ours."""
    if path.suffix != ".safetensors":
        return None
    try:
        record = json.loads(path.with_name(_RECORD).read_bytes())
        # The record of two joined networks has one part for each, which names its file.
        for part in record.get("parts", [record]):
            if "network" in part and part.get("file", _WEIGHTS) == path.name:
                return str(part["sha256"])
    except OSError, ValueError, AttributeError, KeyError, TypeError:
        pass  # there is no model.json, or another program wrote it
    return None

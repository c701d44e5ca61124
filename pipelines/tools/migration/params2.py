"""Converts a version 2 params.yaml to version 3 by text substitution, preserving its layout."""

from __future__ import annotations

import re
from typing import Any

from pipelines.runtime.dependencies import fingerprints

PARALLAX = "pipelines/clips/parallax"
"""The `source` of the embedded corpus in versions 1 and 2."""


def convert(text: str) -> str:
    """Insert `version: 3`, and point the embedded corpus's `source` at its code fingerprint."""
    text = re.sub(
        rf"""(\bsource:\s+(?:&\S+\s+)?["']?){PARALLAX}/?(?![\w/])""",
        rf"\g<1>{fingerprints.PARALLAX}",
        text,
    )
    return re.sub(r"^(?=\w+:)", "version: 3\n\n", text, count=1, flags=re.MULTILINE)


def convert_values(value: Any) -> Any:
    """Point the embedded corpus's `source` at its code fingerprint in parsed params.

    Returns a copy. This is `convert` for the values that dvc.lock has recorded.
    """
    if not isinstance(value, dict):
        return value
    embedded = str(value.get("source")).rstrip("/") == PARALLAX
    return {key: convert_values(each) for key, each in value.items()} | (
        {"source": str(fingerprints.PARALLAX)} if embedded else {}
    )

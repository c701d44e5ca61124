"""Reads and writes dvc.lock."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from pipelines.support.disk import atomic
from pipelines.support.errors import VSRError

LOCK = Path("dvc.lock")
GRAPH = Path("dvc.yaml")
Entry = dict[str, Any]
Entries = dict[str, Entry]


def read(root: Path) -> Entries:
    """The entries of the workspace's dvc.lock, keyed by stage name; empty if the file is missing.

    Raises:
        VSRError: the file is damaged.
    """
    from dvc.exceptions import DvcException

    if not (root / LOCK).is_file():
        return {}
    try:
        return parse((root / LOCK).read_text(encoding="utf-8"))
    except (DvcException, KeyError) as error:
        raise VSRError(
            f"{root / LOCK} is damaged ({error}): restore it from git or a backup."
        ) from error


def parse(text: str) -> Entries:
    """The entries in the text of a dvc.lock."""
    from dvc.utils.serialize import parse_yaml

    return parse_yaml(text, str(LOCK))["stages"]


def texts(root: Path) -> list[str]:
    """The YAML of each entry of dvc.lock, without its name. Parsing all of them takes a second."""
    text = (root / LOCK).read_text(errors="replace") if (root / LOCK).is_file() else ""
    return re.split(r"^  \S.*\n", text, flags=re.MULTILINE)[1:]


def write(root: Path, entries: Entries) -> None:
    """Atomically replace the workspace's dvc.lock with these entries."""
    from dvc.utils.serialize import dumps_yaml

    atomic.write(root / LOCK, dumps_yaml({"schema": "2.0", "stages": entries}).encode())


def by_path(entry: Entry, kind: str) -> dict[str, dict[str, object]]:
    """The `deps` or `outs` (`kind`) of a dvc.lock entry, keyed by path."""
    return {item["path"]: item for item in entry.get(kind, [])}


def values(entry: Entry) -> Iterator[tuple[str, list[str], Any]]:
    """Yield each param that a dvc.lock entry records, as (file, path of keys, value)."""
    recorded: Mapping[str, Mapping[str, object]] = entry.get("params", {})
    for file, params in recorded.items():
        for key, value in params.items():
            yield file, key.split("."), value


def item(path: str, md5: str) -> dict[str, object]:
    """Build the record that dvc.lock holds for one dependency or output."""
    return {"path": path, "hash": "md5", "md5": md5}

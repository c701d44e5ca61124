"""Reads and writes dvc.lock, and tells which release wrote an entry."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping
from functools import cache
from pathlib import Path
from typing import Any

from pipelines.support import atomic
from pipelines.support.checkout import CELLS
from pipelines.support.errors import VSRError

LOCK = Path("dvc.lock")
GRAPH = Path("dvc.yaml")
LINKS = re.compile(r"(stages|models)/sources/(\w+)")
"""Matches the folders of symlinks to source files that version 2 stages depended on."""

TRAININGS = ("start@", "join@", "train@")

Entry = dict[str, Any]
Entries = dict[str, Entry]


def read(root: Path) -> Entries:
    """The entries of the workspace's dvc.lock, keyed by stage name; empty if the file is missing.

    Raises:
        VSRError: the file is damaged.
    """
    from dvc.exceptions import DvcException
    from dvc.utils.serialize import parse_yaml

    if not (root / LOCK).is_file():
        return {}
    try:
        return parse_yaml((root / LOCK).read_text(encoding="utf-8"), str(LOCK))["stages"]
    except (DvcException, KeyError) as error:
        raise VSRError(
            f"{root / LOCK} is damaged ({error}): restore it from git or a backup."
        ) from error


def check_migrated(root: Path) -> None:
    """Refuse an unmigrated workspace, in which DVC would rerun every training.

    Raises:
        VSRError: an earlier release wrote dvc.lock or dvc.yaml.
    """
    text = (root / LOCK).read_bytes() if (root / LOCK).is_file() else b""  # parsing takes a second
    old = any(
        md5.encode() in text
        for path, md5 in released()
        if path in (f"data/code/stages/{stage}.json" for stage in ("degrade", "start", "train"))
    )
    if old or (b"path: stages/" in text and any(map(version, read(root).values()))):
        raise VSRError(
            f"{root / LOCK} was written by an earlier release: run `vsr migrate` first, "
            "or all networks are trained again."
        )
    if has_old_graph(root):
        raise VSRError(f"{root / GRAPH} is that of an earlier release: run `vsr migrate` first.")


def has_old_graph(root: Path) -> bool:
    """Whether dvc.yaml is that of a release before 0.7, which did not read cells.json."""
    graph = (root / GRAPH).read_bytes() if (root / GRAPH).is_file() else b""
    return b"data/code/stages/degrade.json" in graph and CELLS.name.encode() not in graph


def write(root: Path, entries: Entries) -> None:
    """Atomically replace the workspace's dvc.lock with these entries."""
    from dvc.utils.serialize import dumps_yaml

    atomic.write(root / LOCK, dumps_yaml({"schema": "2.0", "stages": entries}).encode())


def of_version(entries: Entries, wanted: int) -> Entries:
    """The dvc.lock entries that were written by version `wanted`, which is 1 or 2."""
    return {name: entry for name, entry in entries.items() if version(entry) == wanted}


def version(entry: Entry) -> int | None:
    """The version that wrote a dvc.lock entry: 1, 2, or None for later and user-defined stages.

    A version 1 stage depended on its source file, a version 2 stage on a folder of symlinks.
    """
    if module := re.match(r"python -m stages\.(\w+)", str(entry["cmd"])):
        paths = by_path(entry, "deps")
        return (
            1
            if f"stages/{module[1]}.py" in paths
            else 2
            if f"stages/sources/{module[1]}" in paths
            else None
        )
    return None


@cache
def released() -> frozenset[tuple[str, str]]:
    """The (path, DVC hash) of released code: 0.2's symlink folders, later releases' fingerprints.

    Profiles and the recipes that users define are left out.
    """
    releases = json.loads(Path(__file__).with_name("released_code.json").read_text())
    return frozenset(item for hashes in releases.values() for item in hashes.items())


def released_code(entry: Entry) -> dict[str, str]:
    """The fingerprints that a dvc.lock entry records with a released hash, as path: hash."""
    hashes = {
        path: str(item.get("md5"))
        for path, item in by_path(entry, "deps").items()
        if path.startswith("data/code/")
    }
    return {path: md5 for path, md5 in hashes.items() if (path, md5) in released()}


def is_before_cells(entry: Entry) -> bool:
    """Whether a release up to 0.6 wrote a dvc.lock entry."""
    return bool(version(entry) or released_code(entry))


def by_path(entry: Entry, kind: str) -> dict[str, dict[str, object]]:
    """The `deps` or `outs` (`kind`) of a dvc.lock entry, keyed by path."""
    return {item["path"]: item for item in entry.get(kind, [])}


def values(entry: Entry) -> Iterator[tuple[str, list[str], Any]]:
    """Yield each param that a dvc.lock entry records, as (file, path of keys, value)."""
    recorded: Mapping[str, Mapping[str, object]] = entry.get("params", {})
    return (
        (file, key.split("."), value)
        for file, of_file in recorded.items()
        for key, value in of_file.items()
    )


def item(path: str, md5: str) -> dict[str, object]:
    """Build the record that dvc.lock holds for one dependency or output."""
    return {"path": path, "hash": "md5", "md5": md5}

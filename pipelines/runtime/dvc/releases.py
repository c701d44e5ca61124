"""Tells which release wrote a workspace's dvc.yaml and the entries of its dvc.lock."""

from __future__ import annotations

import json
import re
from functools import cache
from pathlib import Path

from pipelines.graph.run import STAGE_CODE
from pipelines.runtime.dvc.lockfile import GRAPH, LOCK, Entries, Entry, by_path, read
from pipelines.support import checkout
from pipelines.support.disk import digests
from pipelines.support.errors import VSRError

CURRENT = checkout.RELEASE

WRONG = digests.md5(b"a result that an earlier release got wrong")
"""The hash with which `vsr migrate` replaces that of a stage's code, so that nothing reuses its run."""

_WRITTEN_BY = re.compile(rb"stages\.preflight\.code --release (\d+\.\d+)")


def check_migrated(root: Path) -> None:
    """Refuse an unmigrated workspace, in which DVC would rerun every training.

    Raises:
        VSRError: an earlier or a later release wrote dvc.lock or dvc.yaml.
    """
    check_not_newer(root)
    text = (root / LOCK).read_bytes() if (root / LOCK).is_file() else b""  # parsing takes a second
    # Since 0.9, dvc.lock names the release that wrote it. Earlier ones are known by their code.
    telling = [f"{STAGE_CODE}{stage}.json" for stage in ("degrade", "start", "train")]
    old = _names_earlier_release(text) or any(
        md5.encode() in text for path, md5 in released() if path in telling
    )
    if old or (b"path: stages/" in text and any(map(version, read(root).values()))):
        raise VSRError(
            f"{root / LOCK} was written by an earlier release: run `vsr migrate` first, "
            "or all networks are trained again."
        )
    if has_old_graph(root):
        raise VSRError(f"{root / GRAPH} is that of an earlier release: run `vsr migrate` first.")


def check_not_newer(root: Path) -> None:
    """Refuse a workspace that a colleague has upgraded, in which DVC would rerun every training.

    Raises:
        VSRError: a later release wrote dvc.lock or dvc.yaml.
    """
    for file in (root / LOCK, root / GRAPH):
        found = _WRITTEN_BY.search(file.read_bytes()) if file.is_file() else None
        if found and _numbers(release := found[1].decode()) > _numbers(CURRENT):
            raise VSRError(
                f"{file} was written by vsr {release}, and this is {CURRENT}: upgrade vsr, or all "
                "networks are trained again."
            )


def has_old_graph(root: Path) -> bool:
    """Whether dvc.yaml is that of an earlier release, which lacks stages and dependencies."""
    graph = (root / GRAPH).read_bytes() if (root / GRAPH).is_file() else b""
    is_before_0_9 = f"{STAGE_CODE}degrade.json".encode() in graph and not _WRITTEN_BY.search(graph)
    return is_before_0_9 or _names_earlier_release(graph)


def _names_earlier_release(text: bytes) -> bool:
    """Whether the text of dvc.yaml or dvc.lock says that an earlier release wrote it."""
    found = _WRITTEN_BY.search(text)
    return found is not None and _numbers(found[1].decode()) < _numbers(CURRENT)


def of_lock(entries: Entries) -> str | None:
    """The release that wrote a dvc.lock, such as "0.10"; None for those before 0.9."""
    found = _WRITTEN_BY.search(str(entries.get("code", {}).get("cmd")).encode())
    return found[1].decode() if found else None


def precedes(release: str | None, other: str) -> bool:
    """Whether a `release` as `of_lock` gives it came before the `other`, which is 0.9 or later."""
    return release is None or _numbers(release) < _numbers(other)


def of_version(entries: Entries, wanted: int) -> Entries:
    """The dvc.lock entries that were written by version `wanted`, which is 1 or 2."""
    return {name: entry for name, entry in entries.items() if version(entry) == wanted}


def version(entry: Entry) -> int | None:
    """The version that wrote a dvc.lock entry: 1, 2, or None for later and user-defined stages.

    A version 1 stage depended on its source file, a version 2 stage on a folder of symlinks.
    """
    if module := re.match(r"python -m stages\.(\w+)", str(entry["cmd"])):
        paths = by_path(entry, "deps")
        if f"stages/{module[1]}.py" in paths:
            return 1
        if f"stages/sources/{module[1]}" in paths:
            return 2
    return None


@cache
def released(before: str = CURRENT) -> frozenset[tuple[str, str]]:
    """The (path, DVC hash) of released code: 0.2's symlink folders, later releases' fingerprints.

    It has the releases up to 0.8 that came `before` the given one, without profiles and the recipes
    that users define.
    """
    releases = json.loads(Path(__file__).with_name("released_code.json").read_text())
    known: set[tuple[str, str]] = set()
    for release, hashes in releases.items():
        if _numbers(release) < _numbers(before):
            known.update(hashes.items())
    return frozenset(known)


def _numbers(release: str) -> list[int]:
    return [int(part) for part in release.split(".")]

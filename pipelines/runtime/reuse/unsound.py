"""Keeps why `vsr migrate` has outdated a store of excerpts, until that store is made again."""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Collection, Mapping
from pathlib import Path

from pipelines.graph.registry import kind_writing
from pipelines.graph.run import Run
from pipelines.graph.stage_name import StageName
from pipelines.runtime.dvc import lockfile
from pipelines.support import layout
from pipelines.support.disk import atomic

NOTES = Path(".vsr", "unsound")


def note(root: Path, stage: str, faults: Mapping[str, str]) -> None:
    """Record what is wrong with some clips of the last run of a stage `ingest`, by their names."""
    file = _file(root, lockfile.read(root)[stage])
    file.parent.mkdir(parents=True, exist_ok=True)
    atomic.write(file, json.dumps(faults).encode())


def describe(root: Path, stages: Collection[str]) -> list[str]:
    """The lines that name the unsound excerpts which these stages will replace; one per reason."""
    if not (root / NOTES).is_dir():
        return []
    entries, ingest = lockfile.read(root), kind_writing(layout.HR).name
    lines = []
    for name in sorted(entries.keys() & stages):
        stage = StageName(name)
        if stage.kind != ingest or not (file := _file(root, entries[name])).is_file():
            continue
        by_reason = defaultdict(list)
        for clip, reason in sorted(json.loads(file.read_bytes()).items()):
            by_reason[reason].append(clip)
        for reason, clips in by_reason.items():
            lines.append(f"Unsound excerpts of {stage.key} ({reason}): {', '.join(clips)}.")
    return lines


def _file(root: Path, entry: lockfile.Entry) -> Path:
    """A note is named after the hash of its store, so it is void once the store is another."""
    return root / NOTES / f"{Run.from_entry(entry).output(layout.HR)}.json"

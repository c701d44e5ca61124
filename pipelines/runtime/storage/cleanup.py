"""Removes work folders that no run can resume."""

from __future__ import annotations

import shutil
from dataclasses import dataclass
from pathlib import Path

from pipelines.runtime.dvc import lineage
from pipelines.runtime.storage import unrecorded


@dataclass(frozen=True)
class Removed:
    """A deleted work folder: its run key, the name of its stage and its size in bytes."""

    key: str
    stage: str
    size: int


def clean(root: Path) -> list[Removed]:
    """Delete the work folders whose run key is outdated because their stage's inputs have changed.

    A stage with missing dependencies has no run key yet, so its folders are kept. While there is
    such a stage, folders that do not record their stage are kept too.
    """
    work = root / lineage.WORK
    if not work.is_dir():
        return []
    unrecorded.settle(root)
    keys, unknown = lineage.run_keys(root)
    removed = []
    for folder in sorted(folder for folder in work.iterdir() if folder.is_dir()):
        stage = lineage.stage_of(folder)
        if folder.name in keys or (stage in unknown if stage else unknown):
            continue
        if lineage.is_running(folder):  # a queued experiment
            continue
        size = sum(file.lstat().st_size for file in folder.rglob("*"))
        shutil.rmtree(folder)
        removed.append(Removed(folder.name, stage or "an unknown stage", size))
    return removed

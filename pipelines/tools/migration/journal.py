"""Backs up and replaces the files of a migration, so that it can be undone or resumed.

The backup folder contains the plan until the migration has finished.
"""

from __future__ import annotations

import json
import shutil
from dataclasses import asdict, replace
from itertools import count
from pathlib import Path

from pipelines.graph.kinds.preflight import CODE
from pipelines.runtime.dvc import lockfile
from pipelines.runtime.reuse import unsound
from pipelines.support import checkout, layout
from pipelines.support.disk import atomic
from pipelines.tools.migration.plan import Plan

_BACKUPS = Path(".vsr/before-migration")
_PLAN = "plan.json"
_RECORDS = (
    *map(str, (lockfile.LOCK, checkout.CELLS, unsound.NOTES)),
    *(layout.SPLITS, layout.CODE, layout.SOURCES, layout.TOOLS),
)
"""The generated files and small folders that `lock_update.relock` rewrites."""


def unfinished(root: Path) -> tuple[Plan, Path] | None:
    """The plan and the backup folder of an interrupted migration, if there is one."""
    plan_file = next((root / _BACKUPS).glob(f"[0-9]*/{_PLAN}"), None)
    return (Plan(**json.loads(plan_file.read_text())), plan_file.parent) if plan_file else None


def begin(root: Path, plan: Plan) -> Path:
    """Copy the plan and all that the migration will replace to a new backup folder; return it."""
    backup = next(
        folder for number in count(1) if not (folder := root / _BACKUPS / str(number)).exists()
    )
    with atomic.atomic_folder(backup) as building:
        for path in {*plan.files, *_RECORDS}:
            _copy(root / path, building / path)
        (building / _PLAN).write_text(json.dumps(asdict(replace(plan, release=checkout.RELEASE))))
    return backup


def apply(root: Path, plan: Plan, backup: Path) -> None:
    """Write the plan's files and move its clip stores, skipping steps that are already done.

    A file that was edited after the backup is left alone.
    """
    for file, text in plan.files.items():
        path, saved = root / file, backup / file
        if not path.exists() or (saved.exists() and saved.read_bytes() == path.read_bytes()):
            path.parent.mkdir(parents=True, exist_ok=True)
            atomic.write(path, text.encode())
    for old, new in plan.moves.items():
        if (root / old).exists() and not (root / new).exists():
            (root / new).parent.mkdir(parents=True, exist_ok=True)
            (root / old).rename(root / new)


def undo(root: Path, plan: Plan, backup: Path) -> None:
    """Put back all that was replaced or moved since `begin`, and delete the backup."""
    for old, new in plan.moves.items():
        if (root / new).exists() and not (root / old).exists():
            (root / new).rename(root / old)
    for path in {*plan.files, *_RECORDS}:
        for file in _files(root / path):
            if not (backup / file.relative_to(root)).exists():
                file.unlink()
        _copy(backup / path, root / path)
    finish(backup)
    shutil.rmtree(backup)


def close(root: Path, plan: Plan, backup: Path) -> None:
    """End a migration that an earlier release left unfinished, so that a new one can begin.

    Its files are all written. dvc.lock is put back if it was converted but names no release yet.
    """
    apply(root, plan, backup)
    if CODE.name not in lockfile.read(root):
        _copy(backup / lockfile.LOCK, root / lockfile.LOCK)
    finish(backup)


def finish(backup: Path) -> None:
    """Mark the migration as finished by deleting the plan from its backup folder."""
    (backup / _PLAN).unlink()


def _files(path: Path) -> list[Path]:
    """A file, or all files in a folder; none if the path does not exist."""
    return [file for file in (path, *path.rglob("*")) if file.is_file()]


def _copy(source: Path, target: Path) -> None:
    """Copy the `_files` of a path. Those that the target already has are left as they are."""
    for file in _files(source):
        copy, content = target / file.relative_to(source), file.read_bytes()
        if not copy.is_file() or copy.read_bytes() != content:
            copy.parent.mkdir(parents=True, exist_ok=True)
            atomic.write(copy, content)  # not in place, as an output may link to DVC's cache

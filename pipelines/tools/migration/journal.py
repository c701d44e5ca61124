"""Backs up and replaces the files of a migration, so that it can resume after an interruption.

The backup folder contains the plan until the migration has finished.
"""

from __future__ import annotations

import json
import shutil
from dataclasses import asdict
from itertools import count
from pathlib import Path

from pipelines.runtime.dvc.lockfile import LOCK
from pipelines.support.disk import atomic
from pipelines.tools.migration.plan import Plan

_BACKUPS = Path(".vsr/before-migration")
_PLAN = "plan.json"


def unfinished(root: Path) -> tuple[Plan, Path] | None:
    """The plan and the backup folder of an interrupted migration, if there is one."""
    plan_file = next((root / _BACKUPS).glob(f"[0-9]*/{_PLAN}"), None)
    return (Plan(**json.loads(plan_file.read_text())), plan_file.parent) if plan_file else None


def begin(root: Path, plan: Plan) -> Path:
    """Copy the plan, dvc.lock and the files to be replaced to a new backup folder; return it."""
    backup = next(
        folder for number in count(1) if not (folder := root / _BACKUPS / str(number)).exists()
    )
    with atomic.atomic_folder(backup) as building:
        for file in (file for file in (*plan.files, str(LOCK)) if (root / file).is_file()):
            (building / file).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy2(root / file, building / file)
        (building / _PLAN).write_text(json.dumps(asdict(plan)))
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


def finish(backup: Path) -> None:
    """Mark the migration as finished by deleting the plan from its backup folder."""
    (backup / _PLAN).unlink()

"""The backup of a migration. While it also holds the plan, the migration is unfinished and can be continued."""

from __future__ import annotations

import json
import shutil
from dataclasses import asdict
from itertools import count
from pathlib import Path

from pipelines.runtime.migration.lockfile import LOCK
from pipelines.runtime.migration.plan import Plan
from pipelines.support import atomic

_BACKUPS = Path(".vsr/before-migration")
_PLAN = "plan.json"


def unfinished(root: Path) -> tuple[Plan, Path] | None:
    """The plan and the backup folder of an interrupted migration, if there is one."""
    found = next((root / _BACKUPS).glob(f"[0-9]*/{_PLAN}"), None)
    return (Plan(**json.loads(found.read_text())), found.parent) if found else None


def begin(root: Path, plan: Plan) -> Path:
    """Save the plan and all files that it replaces in a new folder, and return that."""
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
    """Write the files and move the stores, except those that are done. A file that was edited since the backup stays."""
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
    """Mark the migration as finished."""
    (backup / _PLAN).unlink()

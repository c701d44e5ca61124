"""Brings a workspace of an older release up to date without training again (docs/upgrading.md).

`plan.py` decides on the new files, `journal.py` saves the old ones and writes the new, `lock_update.py` converts dvc.lock, and `work.py`
renames unfinished work. Version 1 is that of commit 8a6e9fb, version 2 that of d887e7c, version 3 that of ec9a12a.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import nullcontext
from pathlib import Path

from pipelines.runtime.dvc import workspace_lock
from pipelines.runtime.migration import journal, lock_update, lockfile, plan, work
from pipelines.workspace import creation


def migrate(root: Path, say: Callable[[str], None], *, dry: bool = False) -> None:
    """Migrate a workspace, or continue an interrupted migration.

    Args:
        root: the workspace.
        say: receives a line for every change.
        dry: change nothing.

    Raises:
        VSRError: one of its files is invalid, in which case nothing has changed; or DVC or MLflow fails, and the next call continues.
    """
    with nullcontext() if dry else workspace_lock.hold(root, "vsr migrate"):
        planned, backup = journal.unfinished(root) or (plan.make(root), None)
        if planned is None:
            return say("Nothing to do: this workspace is up to date.")
        for line in ["Continuing an interrupted migration."] * bool(backup) + planned.changes:
            say(line)
        if dry:
            return say("Nothing has changed: run `vsr migrate` without --dry.")
        backup = backup or journal.begin(root, planned)
        journal.apply(root, planned, backup)
        creation.ensure_repository(root)
        outdated = lock_update.relock(root, planned.kept, work.interrupted(root).values())
        for line in work.carry_over(root, lockfile.read(backup)):
            say(line)
        journal.finish(backup)
    outdated += planned.edited
    say(
        f"Outdated, as their params or data have changed: {', '.join(sorted(outdated))}."
        if outdated
        else "No finished training is outdated."
    )
    say(f"The files that were replaced are in {backup.relative_to(root)}.")

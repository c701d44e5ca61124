"""Upgrades a workspace of an older release without retraining (docs/upgrading.md).

| file | what it does |
|---|---|
| `plan.py` | computes the new files, with `params1.py`, `params2.py`, `recorded.py` and `own_imports.py` |
| `journal.py` | backs up the old files, and writes the new |
| `lock_update.py` | converts dvc.lock, with `lock1.py` to `lock3.py`, `stage_names.py`, `tool_checksums.py` and `corpus_records.py` |
| `corrections.py` | outdates the results that an earlier release got wrong, which `wrong_trainings.py` and `wrong_results.py` recognise |
| `unsound_excerpts.py`, `unread_priors.py` | correct the files in `splits/` and params.yaml that led to such results |
| `work.py`, `finished_runs.py` | carry over interrupted trainings, MLflow's runs and final states |

Versions 1, 2 and 3 are the formats of releases 0.1, 0.2, and 0.3 onwards.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import nullcontext
from pathlib import Path

from pipelines.runtime.dvc import lockfile, workspace_lock
from pipelines.runtime.reuse import unsound
from pipelines.runtime.storage import user_files
from pipelines.tools.migration import (
    dvc_config,
    finished_runs,
    journal,
    lock_update,
    plan,
    stage_names,
    work,
)
from pipelines.workspace import creation


def migrate(root: Path, say: Callable[[str], None], *, dry: bool = False) -> None:
    """Migrate a workspace, or continue an interrupted migration.

    Args:
        root: the workspace.
        say: receives a line for every change.
        dry: only report the changes.

    Raises:
        VSRError: a file of the workspace is invalid or in the way, in which case nothing has
            changed; or DVC or MLflow fails, in which case the next call continues the migration.
    """
    with nullcontext() if dry else workspace_lock.hold(root, "vsr migrate"):
        planned, backup = journal.unfinished(root) or (plan.make(root), None)
        if planned is None:
            return say("Nothing to do: this workspace is up to date.")
        user_files.check_code(root)
        for line in ["Continuing an interrupted migration."] * bool(backup) + planned.changes:
            say(line)
        if dry:
            return say("Nothing has changed: run `vsr migrate` without --dry.")
        backup = backup or journal.begin(root, planned)
        journal.apply(root, planned, backup)
        dvc_config.remove_stray_verify(root)
        creation.ensure_repository(root)
        before = lockfile.read(backup)
        outdated = lock_update.relock(root, planned, before)
        for line in *unsound.describe(root, before), *work.carry_over(root, before, planned):
            say(line)
        finished_runs.carry_over(root, before)
        stage_names.remove_placeholders(root)
        journal.finish(backup)
    outdated += planned.edited
    say(
        f"Outdated, as their params, learning rates or data have changed: {', '.join(sorted(outdated))}."
        if outdated
        else "No finished training is outdated."
    )
    say(f"The files that were replaced are in {backup.relative_to(root)}.")

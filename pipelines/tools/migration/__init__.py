"""Upgrades a workspace of an older release without retraining (docs/upgrading.md).

| file | what it does |
|---|---|
| `plan.py` | computes the new files, with `params1.py`, `params2.py`, `former_defaults.py`, `recorded.py` and `own_imports.py` |
| `journal.py` | backs up the old files, writes the new, and puts the old back after a failure |
| `lock_update.py` | converts dvc.lock, with `lock1.py` to `lock3.py`, `stage_names.py`, `tool_checksums.py` and `corpus_records.py` |
| `corrections.py` | outdates the results that an earlier release got wrong, which `wrong_clips.py`, `wrong_trainings.py`, `wrong_results.py` and `unfair_results.py` recognise |
| `unsound_excerpts.py`, `unread_priors.py` | correct the files in `splits/` and params.yaml that led to such results |
| `work.py`, `finished_runs.py` | carry over interrupted trainings, MLflow's runs, curves and final states |

Versions 1, 2 and 3 are the formats of releases 0.1, 0.2, and 0.3 onwards.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import nullcontext
from dataclasses import replace
from pathlib import Path

from pipelines.runtime.dvc import lockfile, releases, workspace_lock
from pipelines.runtime.reuse import unsound
from pipelines.runtime.storage import user_files
from pipelines.support import checkout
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

_ONLY_DRY = "Nothing has changed: run `vsr migrate` without --dry."


def migrate(root: Path, say: Callable[[str], None], *, dry: bool = False) -> None:
    """Migrate a workspace, or continue an interrupted migration.

    Args:
        root: the workspace.
        say: receives a line for every change.
        dry: only report the changes.

    Raises:
        VSRError: a file of the workspace is invalid or in the way, DVC fails, or MLflow does not
            answer. A migration that this call began is then undone. Once dvc.lock is converted and
            MLflow has answered, the next call continues instead.
    """
    with nullcontext() if dry else workspace_lock.hold(root, "vsr migrate"):
        planned, backup = journal.unfinished(root) or (plan.make(root), None)
        if planned and backup and planned.release != checkout.RELEASE:
            say("An earlier release left its migration unfinished, so this one begins anew.")
            if dry:
                return say(_ONLY_DRY)
            planned, backup = _plan_anew(root, planned, backup), None
        if planned is None:
            return say("Nothing to do: this workspace is up to date.")
        user_files.check_code(root)
        for line in ["Continuing an interrupted migration."] * bool(backup) + planned.changes:
            say(line)
        if dry:
            return say(_ONLY_DRY)
        is_new = backup is None
        backup = backup or journal.begin(root, planned)
        before = lockfile.read(backup)
        try:
            outdated = _convert(root, planned, backup, before)
        except Exception:
            if is_new:  # after an interruption, the user may have edited the new files
                journal.undo(root, planned, backup)
                say("The migration failed, and all files were put back.")
            raise
        for line in *unsound.describe(root, before), *work.carry_over(root, before, planned):
            say(line)
        finished_runs.carry_over(root, before)
        finished_runs.rename_curves(root, outdated)
        stage_names.remove_placeholders(root)
        journal.finish(backup)
    names = ", ".join(sorted([*outdated, *planned.edited]))
    say(
        f"Outdated, as they were wrong, or their params or data have changed: {names}."
        if names
        else "No finished training is outdated."
    )
    say(f"The files that were replaced are in {backup.relative_to(root)}.")


def _plan_anew(root: Path, unfinished: plan.Plan, backup: Path) -> plan.Plan | None:
    """Replace the plan of an earlier release, whose files are not those of today's code."""
    journal.close(root, unfinished, backup)
    planned = plan.make(root)
    now, then = (releases.of_lock(lockfile.read(folder)) for folder in (root, backup))
    if planned is None or now != then:
        return planned
    # Only the old plan still knows the code with which the stages in dvc.lock ran.
    digests = [*unfinished.former_digests, *planned.former_digests]
    return replace(planned, fingerprints=unfinished.fingerprints, former_digests=digests)


def _convert(root: Path, planned: plan.Plan, backup: Path, before: lockfile.Entries) -> list[str]:
    """Do the steps that can fail, and that `journal.undo` undoes; return the outdated trainings."""
    journal.apply(root, planned, backup)
    dvc_config.remove_stray_verify(root)
    creation.ensure_repository(root)
    outdated = lock_update.relock(root, planned, before)
    finished_runs.check_mlflow()
    return outdated

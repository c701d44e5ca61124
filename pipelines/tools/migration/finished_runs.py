"""Carries what is filed under the keys of finished runs over to their converted entries.

That is their runs in MLflow, their curves, and the final states from which a training can be made
longer.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import replace
from pathlib import Path

from pipelines import params
from pipelines.graph.key import run_key
from pipelines.graph.kind import Unit
from pipelines.graph.registry import kind_of
from pipelines.graph.run import Run
from pipelines.report.render.learning_curves import psnr_curves
from pipelines.runtime import tracking
from pipelines.runtime.dvc import lockfile
from pipelines.runtime.dvc.lockfile import Entries
from pipelines.runtime.reuse import usable_checkpoints, workspace
from pipelines.runtime.tracking import connection, mirror, priors, stage_runs, views
from pipelines.support import layout
from pipelines.tools.migration import former_run_keys, stage_names
from pipelines.training import saved_network
from pipelines.training.monitoring import curves


def carry_over(root: Path, before: Entries) -> None:
    """Update MLflow's runs and the kept states, given the entries of dvc.lock `before` migrating.

    Raises:
        VSRError: MLflow does not answer.
    """
    entries = lockfile.read(root)
    loaded = params.load(root / "params.yaml")
    stage_by_key: dict[str, str] = {}
    for name, former in stage_names.former_names(before, loaded).items():
        if name in entries and entries[name].get("outs") == before[former].get("outs"):
            for key in _former_keys(root, former, Run.from_entry(before[former])):
                stage_by_key[key] = name
    _retag_runs(stage_by_key, entries)
    _relabel_states(root, stage_by_key, entries)
    _delete_best_three()


def _delete_best_three() -> None:
    """Delete the views `best-three` of releases up to 0.11, which no report updates any more."""
    if runs_in(stage_runs.EVALUATIONS):
        for name in views.view_addresses():
            if name.startswith("best-three"):
                views.delete_view(stage_runs.EVALUATIONS, name)


def rename_curves(root: Path, outdated: Collection[str]) -> None:
    """Name each PSNR curve after its split; releases up to 0.8 called it validation on any clips.

    The `outdated` trainings are left out, since params.yaml may no longer tell their splits.
    """
    loaded = params.load(root / "params.yaml")
    for name, experiment in loaded.experiments.items():
        folder, recipe = root / layout.TRAINED / name, loaded.profile_of(name).training
        available = params.splits(loaded.corpora[experiment.corpora[0]])
        # A training that selects its weights holds validation clips out by itself.
        if "validation" in available or recipe is None or recipe.selects:
            continue
        if f"train@{name}" in outdated or not (folder / saved_network.RECORD).is_file():
            continue
        key, split = (
            saved_network.read(folder)["run_key"],
            "test" if "test" in available else "train",
        )
        points = curves.read(root, key) or psnr_curves(root, {key}).get(key, {})
        if wrong := [values for values in points.values() if "validation/psnr" in values]:
            for values in wrong:
                values[f"{split}/psnr"] = values.pop("validation/psnr")
            curves.write(root, key, points)


def check_mlflow() -> None:
    """Raise `VSRError` if MLflow does not answer, so that `carry_over` would fail."""
    runs_in(stage_runs.METHODS)


def _former_keys(root: Path, stage: str, run: Run) -> set[str]:
    keys = former_run_keys.of(stage, run)
    if kind_of(stage).unit is Unit.TRAINING:
        # A network that an earlier migration has kept names the key of a still earlier release.
        (folder,) = run.outs
        if (root / folder / saved_network.RECORD).is_file():
            keys.add(saved_network.read(root / folder)["run_key"])
    return keys


def runs_in(experiment: str, where: str = "") -> dict[tracking.Run, dict[str, str]]:
    """Like `tracking.find_runs`, but empty for a copy of a workspace that lacks MLflow's file."""
    database = connection.sqlite_file(tracking.uri())
    return {} if database and not database.exists() else tracking.find_runs(experiment, where)


def _retag_runs(stage_by_key: Mapping[str, str], entries: Entries) -> None:
    experiments = {
        stage_runs.METHODS: mirror.MIGRATED_KEY,
        stage_runs.EVALUATIONS: tracking.RUN_KEY,
        stage_runs.MEASUREMENTS: tracking.RUN_KEY,
        priors.EXPERIMENT: tracking.RUN_KEY,
    }
    for experiment, tag in experiments.items():
        for run, tags in runs_in(experiment).items():
            if stage := stage_by_key.get(tags.get(tracking.RUN_KEY, "")):
                run.tag({tag: run_key(stage, Run.from_entry(entries[stage]))})


def _relabel_states(root: Path, stage_by_key: Mapping[str, str], entries: Entries) -> None:
    for folder, label in usable_checkpoints.labelled(root / usable_checkpoints.KEPT):
        if stage := stage_by_key.get(label.run_key):
            relabel(root, folder, Run.from_entry(entries[stage]))


def relabel(root: Path, folder: Path, run: Run) -> None:
    """Give the checkpoints in a folder today's key of their training, so that plans find them."""
    if label := usable_checkpoints.label_of(folder):
        key = workspace.FinishedWork(root).keys.of(run)
        procedure = usable_checkpoints.procedure_of(key)
        data = sorted(run.deps[path] for path in run.inputs)
        replace(label, key=key.digest, procedure=procedure, data=data).write(folder)

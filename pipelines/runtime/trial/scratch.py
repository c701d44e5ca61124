"""Runs a trial in a scratch workspace with its own DVC cache and MLflow store, and deletes it."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import yaml

from pipelines import params
from pipelines.clips.corpora import selection
from pipelines.clips.datasets import locations
from pipelines.graph.registry import kind_writing
from pipelines.params import Params, inheritance
from pipelines.runtime import experiments, tracking
from pipelines.runtime.dvc import cells_file, sources
from pipelines.runtime.scheduler.repro import repro
from pipelines.runtime.trial import forecast, sample
from pipelines.support import checkout, layout, settings
from pipelines.support.errors import VSRError
from pipelines.workspace import creation

STEPS = 13
"""The most steps of a training in a trial. It stops and resumes after the first."""


def run(root: Path, loaded: Params, arguments: Sequence[str], jobs: int | None, pull: bool) -> None:
    """Try `vsr repro` on a few clips and steps, and print the forecast of the whole run.

    Args:
        arguments: the targets and options of `vsr repro`.
        jobs: its `--jobs`.
        pull: download the ingested clips of footage that is not on this machine.

    Raises:
        VSRError: a stage failed, MLflow does not answer, or the whole run would fill the disk.
    """
    if os.environ.get("MLFLOW_TRACKING_URI"):
        tracking.preflight()
    locations.link_all(root, loaded)
    absent = [
        name for name, path in sources.local(root, loaded).items() if not (root / path).exists()
    ]
    if pull and absent:
        repro(root, 1, map(kind_writing(layout.HR).stage, absent), pull=True, skip_missing=True)
    print(
        f"Trial: {sample.CLIPS} clips of each split and {STEPS} steps of each training. Its scores mean nothing, and none of its results is kept.",
        flush=True,
    )
    # There, relative paths and the hashes of footage work as in DVC's own copies of a workspace.
    (root / experiments.COPIES).mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(prefix="trial-", dir=root / experiments.COPIES) as folder:
        scratch = Path(folder).resolve()
        _create(root, scratch, loaded)
        if _repro(scratch, [*([f"--jobs={jobs}"] if jobs else []), *arguments]):
            raise VSRError("the trial failed: correct the errors above before the real run.")
        forecast.show(root, scratch, loaded, jobs)


def _repro(scratch: Path, arguments: Sequence[str]) -> int:
    """Run `vsr repro` in the scratch workspace, and return its exit status."""
    environment = os.environ | {
        settings.TRIAL.name: str(scratch),
        settings.CHECKPOINTS.name: "",
        "MLFLOW_TRACKING_URI": f"sqlite:///{scratch / 'mlflow.db'}",
    }
    for setting in settings.WEIGHTS, settings.DATA:
        environment[setting.name] = os.pathsep.join(
            str(path.expanduser().absolute()) for path in setting.get()
        )
    command = [sys.executable, "-P", "-m", "pipelines.cli", "repro", *arguments]
    process = subprocess.Popen(command, cwd=scratch, env=environment, start_new_session=True)
    try:
        return process.wait()
    finally:  # after an interruption, its stages end before their folder is deleted
        process.terminate()
        process.wait()


def _create(root: Path, scratch: Path, loaded: Params) -> None:
    texts = {
        file: yaml.safe_dump(tree, sort_keys=False) for file, tree in reduced(root, loaded).items()
    }
    creation.create(scratch, texts.pop(Path("params.yaml")), texts)
    (scratch / sample.INGESTED).mkdir()
    if (root / checkout.NETWORKS).is_dir():
        shutil.copytree(root / checkout.NETWORKS, scratch / checkout.NETWORKS, dirs_exist_ok=True)
    for file in checkout.CELLS, inheritance.DEFAULTS:
        (scratch / file).unlink(missing_ok=True)
        if (root / file).is_file():
            shutil.copy(root / file, scratch / file)
    cells_file.refresh(scratch, params.load(scratch / "params.yaml"))
    experiments.link_paths(scratch)


def reduced(root: Path, loaded: Params) -> dict[Path, Any]:
    """Return the contents of params.yaml and the recipe files for a trial, by path.

    Trainings are cut to `STEPS`, unused recipes and profiles are dropped, and the paths of footage
    are made absolute.
    """
    files = (Path("params.yaml"), params.FILES["recipes"], params.FILES["methods"])
    tree = {"version": params.VERSION, **_copy_without_aliases(loaded.expanded.tree)}
    tree.pop("comparisons", None)  # the tree has what they generate
    recipes, methods = tree.pop("recipes"), tree.pop("methods")
    # With their aliases written out, all recipes would take each stage seconds to parse.
    methods = _used_profiles(methods, loaded)
    recipes = {name: steps for name, steps in recipes.items() if name in loaded.degradations}
    trainable = list(tree.get("starts", {}).values())
    for profiles in methods.values():
        trainable += profiles.values()
    for name, experiment in loaded.experiments.items():
        if experiment.overrides:
            whole = loaded.profile_of(name).model_dump(mode="json")["training"]
            tree["experiments"][name]["training"] = whole
            trainable.append(tree["experiments"][name])
    for entry in trainable:
        if entry.get("training"):
            _shorten(entry["training"])
    for name, claim in loaded.claims.items():  # the real steps have passed the check of controls
        tree["claims"][name]["subject"] = sorted({*claim.subject, "steps"})
    for name, corpus in loaded.corpora.items():
        if isinstance(corpus, params.Embedded) or "://" in corpus.source:
            continue
        if listing := selection.list_file(corpus, root):
            tree["corpora"][name]["listed_in"] = str(listing)
        if table := getattr(corpus, "caption_table", None):
            tree["corpora"][name]["captions"] = str(root / Path(table).expanduser())
        if (root / corpus.source).exists():
            tree["corpora"][name]["source"] = str((root / corpus.source).resolve())
        elif (root / layout.HR / name).is_dir():
            tree["corpora"][name]["source"] = sample.INGESTED
            for chosen_already in "hold_out", "excerpts":
                tree["corpora"][name].pop(chosen_already, None)
    return dict(zip(files, (tree, recipes, methods), strict=True))


def _used_profiles(methods: dict[str, Any], loaded: Params) -> dict[str, Any]:
    """The profiles that the study's methods name, and those that define a user's network."""
    entries = (*loaded.experiments.values(), *loaded.baselines.values())
    named = {(entry.method, entry.profile) for entry in entries}
    named |= {(start.network, start.profile) for start in loaded.starts.values() if start.profile}
    used: dict[str, Any] = {}
    for method, profiles in methods.items():
        for name, profile in profiles.items():
            if (method, name) in named or profile.get("network"):
                used.setdefault(method, {})[name] = profile
    return used


def _shorten(training: dict[str, Any]) -> None:
    """Cut a training recipe to `STEPS` steps, in place.

    Weights that the recipe unfreezes later are unfrozen within those steps, so that the trial
    covers that too.
    """
    whole = int(training["iterations"])
    training.pop("inherits", None)
    training |= {"iterations": min(whole, STEPS), "validate_every": STEPS, "periods": None}
    for group in training.get("groups", ()):
        group["frozen"] = min(int(group["frozen"]), 1 if int(group["frozen"]) < whole else STEPS)
    for loss in training.get("losses", ()):
        loss.get("discriminator", {}).pop("periods", None)


def _copy_without_aliases(tree: object) -> Any:
    """A copy in which YAML's aliases are separate objects."""
    return json.loads(json.dumps(tree, default=str))

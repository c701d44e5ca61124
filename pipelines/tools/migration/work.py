"""Renames the work folders of interrupted trainings to their new run keys."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from dataclasses import replace
from itertools import product
from pathlib import Path

from pipelines import params
from pipelines.clips.store import MANIFEST
from pipelines.graph.kind import Unit
from pipelines.graph.kinds import guidance
from pipelines.graph.registry import kind_of
from pipelines.graph.run import Run, folder_of, hashes, is_fingerprint
from pipelines.graph.stage_name import StageName
from pipelines.runtime import tracking
from pipelines.runtime.dependencies import fingerprints
from pipelines.runtime.dvc import lineage, lockfile, releases
from pipelines.runtime.dvc.lockfile import Entries
from pipelines.runtime.reuse.workspace import FinishedWork
from pipelines.runtime.storage import unrecorded
from pipelines.support import layout
from pipelines.support.disk import digests
from pipelines.support.errors import VSRError
from pipelines.tools.migration import (
    corrections,
    finished_runs,
    former_run_keys,
    lock2,
    stage_names,
)
from pipelines.tools.migration.plan import Plan
from pipelines.tools.migration.stored import Stored


def interrupted(root: Path) -> dict[Path, str]:
    """Map the work folder of each unfinished training to the name of its stage."""
    stages = {
        folder: lineage.stage_of(folder) or ""
        for folder in sorted((root / ".vsr" / "work").glob("*"))
    }
    return {
        folder: stage for folder, stage in stages.items() if kind_of(stage).unit is Unit.TRAINING
    }


def carry_over(root: Path, before: Entries, plan: Plan) -> Iterator[str]:
    """Give interrupted trainings their new run keys, so that they resume after the migration.

    The work folder is renamed and the MLflow run retagged only if params and data are unchanged.
    Yields one line per training that says whether it will resume.

    Args:
        root: the workspace.
        before: the entries of dvc.lock before the migration.

    Raises:
        VSRError: MLflow does not answer.
    """
    loaded = params.load(root / "params.yaml")
    release = releases.of_lock(before)
    _remove_finished(root, before)
    for folder, name in interrupted(root).items():
        try:
            stage = lineage.stage(name, root)
        except VSRError as error:
            yield f"the interrupted training in {folder.relative_to(root)} cannot resume: {error}"
            continue
        if (
            folder != stage.work
            and not corrections.is_wrong(Stored(root, loaded, StageName(name), {}), release)
            and not stage.work.exists()
            and folder.name in _old_keys(stage, before, plan)
        ):
            for run in finished_runs.runs_in(
                "vsr/methods", f"tags.`{tracking.RUN_KEY}` = '{folder.name}'"
            ):
                run.tag({tracking.RUN_KEY: stage.run_key})
            finished_runs.relabel(root, folder, Run(stage.command, stage.params, stage.hashes, {}))
            folder.rename(stage.work)
        if folder == stage.work or not folder.exists():
            yield f"{name}: the interrupted training will resume"
        elif name in before:
            yield f"{name}: an unfinished attempt beside the finished training cannot resume"
        else:
            yield f"{name}: the interrupted training had other params, data or code, and will start anew"


def _remove_finished(root: Path, before: Entries) -> None:
    """Delete the work folders of the runs that dvc.lock has recorded, which `dvc repro` left."""
    for folder in (root / lineage.WORK).glob("*"):
        entry = before.get(lineage.stage_of(folder) or "")
        if entry and unrecorded.ended_with(folder) == hashes(entry, "outs"):
            shutil.rmtree(folder)


def _old_keys(stage: lineage.Stage, before: Entries, plan: Plan) -> Iterator[str]:
    """The run keys that earlier releases could have given a stage with these params and data."""
    from dvc.dependency import Dependency
    from dvc.repo import Repo
    from dvc.stage import Stage

    known: set[tuple[str, object]] = {*releases.released(), *plan.fingerprints.items()}
    known |= {
        (path, dep.get("md5"))
        for entry in before.values()
        for path, dep in lockfile.by_path(entry, "deps").items()
    }
    with Repo(str(stage.root)) as repo:
        for links in stage.root.glob("*/sources/*"):
            path = links.relative_to(stage.root).as_posix()
            if str(lock2.fingerprint(path)) in stage.hashes and all(
                link.exists() for link in links.iterdir()
            ):
                known.add(
                    (path, Dependency(Stage(repo, wdir=str(stage.root)), path).get_hash().value)
                )
    work = FinishedWork(stage.root)
    code = [Path(path) for path in stage.hashes if is_fingerprint(Path(path))]
    candidates: dict[Path, list[tuple[str, str]]] = {path: [] for path in code}
    for path, md5 in known:
        recorded = lockfile.item(path, str(md5))
        today = lock2.fingerprint(path)
        if today not in candidates:
            continue
        if not lock2.user_edited(recorded, stage.root, work.cache, plan.former_digests):
            candidates[today].append((path, str(md5)))
    former: Run | None = Run(stage.command, stage.params, stage.inputs, {})
    if releases.precedes(releases.of_lock(before), "0.11"):
        former = _as_with_placeholders(stage, before, work)
    if former is None:
        return
    without_profile = [path for path in code if path.parent != fingerprints.PROFILES]
    for paths in (code, without_profile):  # release 0.4 added the profile
        for chosen in product(*(candidates[path] for path in paths)):
            deps = {**former.deps, **dict(chosen)}
            yield from former_run_keys.of(stage.name, replace(former, deps=deps))


def _as_with_placeholders(stage: lineage.Stage, before: Entries, work: FinishedWork) -> Run | None:
    """A training with the params and the data that it had up to 0.10, and without its code.

    Returns None if its priors or its prompt have changed since its guide was written.
    """
    name = StageName(stage.name)
    inputs = {}
    for path, md5 in stage.inputs.items():
        if path != layout.HR and not path.endswith(MANIFEST):  # the held-out corpora are new
            inputs[path] = md5
    if name.kind != "train":
        return Run("", stage.params, inputs, {})
    outputs: dict[str, str] = {}
    for entry in before.values():
        outputs |= hashes(entry, "outs")
    experiment = params.load(stage.root / "params.yaml").experiments[name.key]
    pair = f"{experiment.corpus}/{experiment.degradation}"
    path = f"{stage_names.GUIDES}/{name.key}/{pair}.json"
    if not (stage.root / path).is_file():
        return None
    data = {path: digests.md5((stage.root / path).read_bytes())}
    guides = stage_names.Guides(stage.root, outputs, work.contents)
    guide = guides.read(path, data[path]) or {}
    values = dict(stage.params["params.yaml"])
    prompt = values.pop(guidance.PROMPT.at(corpus=experiment.corpus), None)
    priors = {each: md5 for each, md5 in stage.inputs.items() if folder_of(each) == layout.PRIORS}
    if (guides.priors(guide), guide.get("prompt")) != (priors, prompt):
        return None
    for read in f"{layout.LR}/{pair}", f"{layout.TRAINED}/{experiment.start}":
        data[read] = outputs.get(read, "")  # a placeholder, unless the next line replaces it
    data |= {each: md5 for each, md5 in inputs.items() if each not in priors}
    return Run("", stage.params | {"params.yaml": values}, data, {})

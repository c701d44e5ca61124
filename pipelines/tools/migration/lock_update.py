"""Updates dvc.lock so that DVC treats the outputs of an older release as up to date.

This runs after the workspace's other files have been migrated.
"""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Collection, Iterator, Mapping
from contextlib import chdir, contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

from pipelines import params
from pipelines.graph.kinds.preflight import CODE
from pipelines.graph.stage_name import StageName
from pipelines.params.cells import prior_stages
from pipelines.runtime.dependencies import fingerprints
from pipelines.runtime.dvc import cells_file, lockfile, releases
from pipelines.runtime.storage.cache import Cache
from pipelines.support.errors import VSRError
from pipelines.tools.migration import (
    corpus_records,
    corrections,
    lock1,
    lock2,
    lock3,
    unread_priors,
)

if TYPE_CHECKING:
    from dvc.repo import Repo
    from dvc.stage import PipelineStage
    from networkx import DiGraph

_PLACEHOLDERS = ("scratch", "in_step", "guide")
"""The groups of near-instant stages that trainings depend on, in dependency order."""


def relock(
    root: Path, kept: Collection[str], interrupted: Collection[str], made: Collection[str]
) -> list[str]:
    """Convert dvc.lock and run the placeholder stages that trainings depend on.

    It is safe to call again after an interruption.

    Args:
        root: the workspace.
        kept: the version 1 stages whose outputs stay valid, from `lock1.unchanged`.
        interrupted: the stages of unfinished trainings.
        made: the stages that the earlier release ran.

    Returns:
        The names of the finished training stages that are still outdated afterwards.

    Raises:
        VSRError: DVC cannot read the stages, or one fails.
    """
    fingerprints.write(root)
    recorded = lockfile.read(root)
    with _repository(root) as repo:
        entries = lock2.convert(recorded, root, Cache(repo, pull=False))
    loaded = params.load(root / "params.yaml")
    checksums = lock3.convert(entries, root, loaded)
    # Earlier releases made all cells and splits. They stay, whatever params.yaml now selects.
    cells_file.keep(root, loaded, made)
    with _repository(root) as repo:
        stages = _stages(repo)
        graph = _without_tested_priors(repo.index.graph, stages, loaded)
        entries = lock1.convert(entries, stages, kept)
        corrections.outdate_corrected(root, loaded, recorded, entries)
        entries.pop(CODE.name, None)  # it names the earlier release, and runs again below
        unread_priors.convert(entries, root, loaded)
        lockfile.write(root, entries)
        trainings = [
            stages[name]
            for name in (*entries, *interrupted)
            if name in stages and name.startswith(releases.TRAININGS)
        ]
        needed = {name for training in trainings for name in _upstream(graph, training)}
        placeholders = [
            name
            for group in _PLACEHOLDERS
            for name in stages
            if name in needed and StageName(name).group == group
        ]
        # A guide is left out if its prior is still on a remote.
        runnable = [
            name
            for name in placeholders
            if all(dep.exists or dep.def_path.endswith("/none") for dep in stages[name].deps)
        ]
    with _repository(root) as repo:
        _cache_outputs(repo)
    splits = corpus_records.record_splits(root, loaded)
    _reproduce(root, [CODE.name, *checksums, *splits, *runnable])
    corpus_records.depend_on_splits(root, loaded)
    if kept:
        entries = lockfile.read(root)
        with _repository(root) as repo:
            lock1.complete(entries, _stages(repo), kept)
        lockfile.write(root, entries)
    corpus_records.note_sources(root)
    with _repository(root) as repo:
        stages = _stages(repo)
        changed = {name for name in needed - {CODE.name, *checksums} if stages[name].changed()}
        for name in (stage.name for stage in trainings if stage.name in entries.keys() - changed):
            with chdir(root):  # the run cache looks for dvc.yaml there
                repo.stage_cache.save(stages[name])  # so that an undone edit finds the training
        return sorted(
            stage.name
            for stage in trainings
            if stage.name in entries and changed & _upstream(graph, stage)
        )


def _stages(repo: Repo) -> dict[str, PipelineStage]:
    return {stage.name: stage for stage in repo.index.stages if getattr(stage, "name", None)}


def _without_tested_priors(
    graph: DiGraph, stages: Mapping[str, PipelineStage], loaded: params.Params
) -> DiGraph:
    """Copy DVC's graph without the edges from an experiment's guide to the priors of other pairs.

    A guide depends on all stores of its priors, but a training reads only those of its own pair. The
    others may be new, and do not make it outdated.
    """
    pruned = graph.copy()
    priors = prior_stages(loaded)
    for name, experiment in loaded.experiments.items():
        guide = stages.get(f"guide@{name}")
        trained_on = experiment.corpus, experiment.degradation
        for need in graph.successors(guide) if guide else ():
            entry = priors.get(getattr(need, "name", ""))
            if entry and (entry.corpus, entry.degradation) != trained_on:
                pruned.remove_edge(guide, need)
    return pruned


def _upstream(graph: DiGraph, stage: PipelineStage) -> set[str]:
    """The names of a stage and of all dvc.yaml stages that it depends on, directly or not."""
    own = {stage.name} if getattr(stage, "name", None) else set()
    return own.union(*(_upstream(graph, need) for need in graph.successors(stage)))


def _cache_outputs(repo: Repo) -> None:
    """Add outputs that match dvc.lock but are missing from DVC's cache to that cache.

    DVC would otherwise rerun their stages.
    """
    for out in (out for stage in repo.index.stages for out in stage.outs):
        if (
            out.use_cache
            and out.hash_info
            and out.exists
            and out.changed_cache()
            and not out.changed_checksum()
        ):
            out.save()
            out.commit()


def _reproduce(root: Path, stages: list[str]) -> None:
    """Run those of the stages that are outdated, in this order and without their dependencies."""
    environment = {
        **os.environ,
        "PATH": os.pathsep.join([str(Path(sys.executable).parent), *os.get_exec_path()]),
    }
    command = [sys.executable, "-P", "-m", "dvc", "repro", "--single-item", *stages]
    process = subprocess.run(command, cwd=root, env=environment, capture_output=True, text=True)
    if process.returncode:
        raise VSRError(
            f"DVC failed ({' '.join(process.stderr.split())[-400:]}): correct that, "
            "and run `vsr migrate` again."
        )


@contextmanager
def _repository(root: Path) -> Iterator[Repo]:
    """Open the workspace's DVC repository afresh, and lock out other DVC commands."""
    from dvc.exceptions import DvcException
    from dvc.repo import Repo

    try:
        with Repo(str(root)) as repo, repo.lock:
            yield repo
    except DvcException as error:
        raise VSRError(
            f"DVC cannot read {root} ({' '.join(str(error).split())}): correct that, "
            "and run `vsr migrate` again."
        ) from error

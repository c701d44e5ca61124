"""Updates dvc.lock so that DVC treats the outputs of an older release as up to date.

This runs after the workspace's other files have been migrated.
"""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Collection, Iterator
from contextlib import chdir, contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

from pipelines import params
from pipelines.graph.kinds.preflight import CODE
from pipelines.graph.kinds.report import REPORT
from pipelines.graph.registry import kind_of
from pipelines.runtime.dependencies import fingerprints
from pipelines.runtime.dvc import cells_file, lockfile, releases
from pipelines.runtime.dvc.lockfile import Entries
from pipelines.runtime.dvc.run_cache import Records
from pipelines.runtime.reuse.workspace import FinishedWork
from pipelines.support.errors import VSRError
from pipelines.tools.migration import (
    corpus_records,
    corrections,
    lock1,
    lock2,
    lock3,
    repeated_footage,
    stage_names,
    tool_checksums,
    unread_priors,
    unsound_excerpts,
)
from pipelines.tools.migration.plan import Plan

if TYPE_CHECKING:
    from dvc.repo import Repo
    from dvc.stage import PipelineStage
    from networkx import DiGraph


def relock(root: Path, plan: Plan, before: Entries) -> list[str]:
    """Convert dvc.lock, and run the quick stages whose outputs the others depend on.

    It is safe to call again after an interruption.

    Args:
        root: the workspace.
        before: the entries of dvc.lock before the migration began.

    Returns:
        The names of the finished training stages that are still outdated afterwards.

    Raises:
        VSRError: DVC cannot read the stages, or one fails.
    """
    fingerprints.write(root)
    loaded = params.load(root / "params.yaml")
    recorded = lockfile.read(root)
    release = releases.of_lock(before)
    # On a later entry, the conversions under this condition would hide an edit of the user.
    is_up_to_0_10 = releases.precedes(release, "0.11")
    work = FinishedWork(root)
    entries = lock2.convert(recorded, root, work.cache, plan.former_digests)
    if is_up_to_0_10:
        lock2.mark_published(entries, root)
    entries = stage_names.convert(entries, root, loaded, work.contents)
    checksums = lock3.convert(entries, root, loaded)
    # Releases up to 0.6 made all cells and splits. They stay, whatever params.yaml now selects.
    made = [name for name, entry in before.items() if lock2.is_before_cells(entry)]
    cells_file.keep(root, loaded, map(stage_names.renamed, [*made, *cells_file.targets(root)]))
    with _repository(root) as repo:
        entries = lock1.convert(entries, _stages(repo), plan.kept)
    names = stage_names.former_names(recorded, loaded)
    former = {name: recorded[names[name]] for name in names}
    converted = {name: entry for name, entry in entries.items() if entry != former.get(name)}
    if is_up_to_0_10:
        repeated_footage.convert(converted, root, loaded)
        tool_checksums.convert(converted, root, loaded)
        unread_priors.convert(entries, root, loaded)
    corrections.outdate(root, loaded, former, converted, release)
    entries.pop(CODE.name, None)  # it names the earlier release, and runs again below
    lockfile.write(root, entries)
    corpus_records.convert_excerpts(root)
    with _repository(root) as repo:
        _cache_outputs(repo)
    splits = corpus_records.record_splits(root, loaded) if is_up_to_0_10 else []
    refreshed = [CODE.name, *checksums, *stage_names.tools(before, loaded)]
    _reproduce(root, [*refreshed, *splits])
    if is_up_to_0_10:
        corpus_records.depend_on_splits(root, loaded)
        corpus_records.note_contents(root, loaded)
    corpus_records.note_sources(root)
    if releases.precedes(release, "0.12"):
        unsound_excerpts.replace(root, loaded, release)
    with _repository(root) as repo:
        stages = _stages(repo)
        changed = _record_runs(root, repo, stages.keys() & entries.keys() - {*refreshed})
        changed |= stages.keys() - lockfile.read(root).keys()
        trainings = [name for name in stages.keys() & entries if name.startswith(lock1.TRAININGS)]
        graph = repo.index.graph
        return sorted(name for name in trainings if changed & _upstream(graph, stages[name]))


def _record_runs(root: Path, repo: Repo, names: Collection[str]) -> set[str]:
    """Keep the converted entries of these stages beyond their next run; return the stale ones.

    An undone edit then finds the earlier result, and MLflow's run of it can be superseded.
    """
    stages, entries, records = _stages(repo), lockfile.read(root), Records(root)
    stale = {name for name in names if stages[name].changed()}
    for name in names:
        if name not in stale:
            with chdir(root):  # the run cache looks for dvc.yaml there
                repo.stage_cache.save(stages[name])
        elif kind_of(name).is_result and name != REPORT.name:
            records.supersede(entries[name])
    return stale


def _stages(repo: Repo) -> dict[str, PipelineStage]:
    return {stage.name: stage for stage in repo.index.stages if getattr(stage, "name", None)}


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

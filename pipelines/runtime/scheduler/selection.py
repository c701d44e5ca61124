"""Finds the stages that a `vsr repro` has to run, and pulls those that the DVC remote has."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from contextlib import closing
from pathlib import Path
from typing import NamedTuple

from pipelines import params
from pipelines.graph.kind import Role
from pipelines.graph.registry import (
    all_kinds,
    kind_of,
    kind_writing,
)
from pipelines.params import Suite
from pipelines.runtime.dvc import sources
from pipelines.runtime.dvc.stage_graph import Graph, StageGraph
from pipelines.runtime.scheduler.plan import keys
from pipelines.runtime.scheduler.targets import downstream, stages_by_method, upstream
from pipelines.runtime.storage import (
    remote,
    user_files,
)
from pipelines.support import layout

CODE = kind_writing(layout.CODE).name
REPORT = kind_writing(layout.REPORT).name
(CHECK,) = (name for name, kind in all_kinds().items() if kind.role is Role.CHECKS)


class Selection(NamedTuple):
    """The stages that a `vsr repro` call has to run.

    Args:
        graph: the dependencies of every stage.
        todo: the stages to run.
        finished: the other stages that the targets need, which are up to date.
        reported: whether the report runs after `todo`.
        has_remote: whether a DVC remote is configured.
        missing: the reason for each stage whose footage is missing.
        outputs: the folders that each stage replaces.
    """

    graph: Graph
    todo: set[str]
    finished: set[str]
    reported: bool
    has_remote: bool
    missing: dict[str, str]
    outputs: dict[str, list[Path]]


def select_stages(
    root: Path,
    loaded: params.Params | None,
    targets: Iterable[str],
    suites: Sequence[Suite],
    pull: bool,
    skip_missing: bool,
    dry: bool,
) -> Selection:
    """Find the stale stages that the targets need, and with `pull` download those it can.

    DVC's objects, which use a lot of memory, are released before returning.
    """
    with closing(StageGraph(root)) as stages:
        graph = stages.needs
        outputs = {name: user_files.replaced_outputs(stages.stage(name)) for name in graph}
        methods = stages_by_method(graph, suites)
        wanted = upstream(graph, methods, targets) if targets else set(graph)
        if loaded:
            _record_sources(root, loaded, wanted)
        changed = stages.changed(wanted | ({REPORT} & graph.keys()))
        # The fingerprints are already refreshed, so a stage that a code edit affects shows as
        # changed itself. The other dependents of the stage `code` need not run.
        todo = wanted & (changed | downstream(graph, changed - {CODE}))
        # The report depends on all results, so no method depends on it.
        has_method = any(target in methods for target in targets)
        reported = has_method and bool(todo or REPORT in changed) and REPORT not in todo
        if has_method and not reported:
            wanted |= {REPORT} & graph.keys()
        if not pull:
            missing = _missing_footage(stages, todo, skip_missing or dry)
            return Selection(
                graph, todo, wanted - todo, reported, stages.has_remote, missing, outputs
            )
    # Results from the remote need neither footage nor weights. `readiness` checks the others.
    todo -= {CHECK}
    missing = {}
    if not dry and remote.usable():
        todo -= remote.pull(root, graph, todo, first=True)
        with closing(StageGraph(root)) as stages:
            missing = _missing_footage(stages, todo, skip_missing)
    return Selection(graph, todo, wanted - todo, reported, True, missing, outputs)


def _missing_footage(stages: StageGraph, todo: set[str], skip: bool) -> dict[str, str]:
    """With `skip`, return the reason for each stage whose footage is missing.

    Without it, missing footage raises `VSRError`.
    """
    if not skip:
        stages.check_inputs(todo)
    return stages.missing_inputs(todo) if skip else {}


def _record_sources(root: Path, loaded: params.Params, stages: Iterable[str]) -> None:
    """Write the outputs of the `source` stages among `stages`, so that DVC sees what has changed."""
    corpora = sorted(keys(stage)[0] for stage in stages if kind_of(stage).writes(layout.SOURCES))
    sources.record(root, loaded, corpora)
    for name in corpora:
        if not (root / loaded.corpora[name].source).is_dir():
            remote.recall_source(root, name, loaded.corpora[name].source)

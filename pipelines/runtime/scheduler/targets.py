"""Resolves the targets of `vsr repro` (methods, stages and groups) in the graph of stages."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from itertools import product

from pipelines.graph.kind import Role, Unit
from pipelines.graph.registry import kind_of
from pipelines.graph.stage_name import StageName
from pipelines.params import Suite
from pipelines.runtime.dvc.stage_graph import Graph
from pipelines.runtime.scheduler.plan import keys
from pipelines.support import layout
from pipelines.support.errors import unknown


def downstream(graph: Graph, changed: set[str]) -> set[str]:
    """The changed stages and all that depend on them."""
    outdated = set(changed)
    while True:
        dependents = {stage for stage, needs in graph.items() if needs & outdated}
        if dependents <= outdated:
            return outdated
        outdated |= dependents


def stages_by_method(graph: Graph, suites: Sequence[Suite]) -> dict[str, list[str]]:
    """Map each method to the stages that train or adopt it and that test it.

    A method that appears in `suites` gets only the test stages of those suites.
    """
    listed: set[str] = set()
    shown: set[tuple[str, ...]] = set()
    for suite in suites:
        listed.update(suite.methods)
        for method, corpus, degradation in product(
            suite.methods, suite.corpora, suite.degradations
        ):
            shown.add((method, corpus, degradation))
            shown.add((method, corpus))  # the name of a `measure` stage has no degradation
    methods: dict[str, list[str]] = {}
    for stage in graph:
        method, *pair = keys(stage)
        role = kind_of(stage).role
        is_shown = method not in listed or (method, *pair) in shown
        if role is Role.CREATES or (role is Role.TESTS and is_shown):
            methods.setdefault(method, []).append(stage)
    return methods


def upstream(graph: Graph, methods: Mapping[str, list[str]], targets: Iterable[str]) -> set[str]:
    """The stages of the targets with all their dependencies."""
    needed: set[str] = set()
    queue = []
    for target in targets:
        queue += _stages_of(graph, methods, target)
    while queue:
        stage = queue.pop()
        if stage not in needed:
            needed.add(stage)
            queue.extend(graph[stage])
    return needed


def _stages_of(graph: Graph, methods: Mapping[str, list[str]], target: str) -> list[str]:
    """The stages of a target: a method, a stage, or a group such as `train`."""
    if target in methods:
        return methods[target]
    stages = [stage for stage in graph if target in (stage, StageName(stage).kind)]
    if not stages:
        raise unknown("stage or method", target, [*graph, *methods])
    # The LR clips that come with a corpus need its footage too, which a cluster may lack.
    corpora = {StageName(stage).key for stage in stages if kind_of(stage).writes(layout.HR)}
    for stage in graph:
        reads_footage = kind_of(stage).unit is Unit.FOOTAGE
        if reads_footage and StageName(stage).key in corpora and stage not in stages:
            stages.append(stage)
    return stages

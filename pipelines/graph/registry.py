"""Finds the declarations in `kinds/`, and answers questions about all of them."""

from __future__ import annotations

import importlib
import pkgutil
from dataclasses import replace
from functools import cache

from pipelines.graph import kinds
from pipelines.graph.kind import Entry, Role, StageKind, Unit
from pipelines.graph.run import FOREIGN, Run
from pipelines.graph.stage_name import StageName
from pipelines.graph.study import Study
from pipelines.params import BaseTraining, Params

_OF_A_USER = StageKind(name=FOREIGN, position=0, description="", module=FOREIGN)
"""Stands for every stage that a user has added to dvc.yaml."""


@cache
def all_kinds() -> dict[str, StageKind]:
    """Every declaration by its name, in the order of dvc.yaml."""
    found = {}
    for module in pkgutil.iter_modules(kinds.__path__):
        for value in vars(importlib.import_module(f"{kinds.__name__}.{module.name}")).values():
            if isinstance(value, StageKind):
                found[value.name] = value
    return dict(sorted(found.items(), key=lambda item: (item[1].position, item[0])))


def kind_of(stage: str) -> StageKind:
    """The declaration of a stage such as `train@tiny`. That of a user's own stage is empty."""
    return all_kinds().get(StageName(stage).kind, _OF_A_USER)


@cache
def kind_of_module(module: str) -> StageKind:
    """The declaration of the stages that run a module of `stages`, or else an empty one."""
    for kind in all_kinds().values():
        if module == kind.module:
            return kind
        if module == kind.tool_module:
            return replace(kind, module=module, leaves_out={}, users_code=None)
    return _OF_A_USER


def kind_of_run(run: Run) -> StageKind:
    """The declaration of a run, which has no stage name in DVC's run cache."""
    return kind_of_module(run.kind)


@cache
def kind_writing(folder: str) -> StageKind:
    """The first kind in dvc.yaml that writes to a folder, such as `ingest` for `data/hr`."""
    return next(kind for kind in all_kinds().values() if kind.writes(folder))


def creates_by_training(stage: str) -> bool:
    """Whether a stage makes an experiment's network, and not a baseline or an initial checkpoint."""
    kind = kind_of(stage)
    return kind.role is Role.CREATES and kind.unit is Unit.TRAINING


def needs_of(loaded: Params, stage: str) -> tuple[str, str] | None:
    """The (section, entry) of params.yaml whose weights and code a stage needs; None if it has none."""
    needs = kind_of(stage).needs
    return needs(loaded, StageName(stage)) if needs else None


def stages(study: Study) -> dict[str, Entry]:
    """Every stage of a study by its name, in the order of dvc.yaml."""
    found = {}
    for kind in all_kinds().values():
        for entry in kind.list_entries(study):
            found[kind.stage(entry.key)] = entry
    return found


def schedules(loaded: Params) -> dict[str, BaseTraining]:
    """The schedule of each stage that trains, by the stage's name."""
    found: dict[str, BaseTraining] = {}
    for kind in all_kinds().values():
        of_kind = kind.schedules(loaded) if kind.schedules else {}
        found |= {kind.stage(key): schedule for key, schedule in of_kind.items() if schedule}
    return found

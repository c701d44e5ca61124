"""Reads what the trainings behind a result have recorded, stage by stage.

The records are outputs of DVC. Times are not: only the workspace that ran a training has its curves.
So the report keeps all that it has read in `FILE`, and a clone that has pulled only the report and
the results can write the same report again.
"""

from __future__ import annotations

import json
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, cast

from pipelines.evaluation.results import Cell
from pipelines.params import Params, searches
from pipelines.report.analysis import budgets
from pipelines.report.analysis.budgets import Stage
from pipelines.support import layout
from pipelines.training import saved_network
from pipelines.training.monitoring import curves
from pipelines.training.saved_network import Record

FILE = "trainings.json"
"""The file of the report that has `to_keep`."""

_FIELDS = ("run_key", "history", "neighbours_gain", "search")
_SETTINGS = ("training.rate", "training.optimiser.", "training.precision")
"""The fields of a record that the report shows, and how the keys of its `params` begin."""


@dataclass(frozen=True)
class StageRun:
    """A stage as it ran.

    Attributes:
        stage: its recipe has the values that a search has chosen, as far as they are known.
        record: the part of its record that the report shows; empty if that was not pulled.
        before: the steps of all earlier stages.
        steps: its own steps. Without a record, they are the planned ones.
    """

    stage: Stage
    record: Record
    before: int
    steps: int

    def setting(self, key: str) -> Any:
        """A key of its recipe, such as `rate`, with the value that a search has chosen, if any."""
        planned = saved_network.flat({"training": self.stage.training.model_dump()})
        return (self.record.get("params") or planned).get(f"training.{key}")


def workspace_of(cell: Cell) -> Path:
    """The workspace that has a result."""
    results = cell.folder.parent.parent.parent  # it is results/<method>/<corpus>/<degradation>
    return results.parent


def of_result(params: Params, cell: Cell) -> list[StageRun]:
    """The stages that trained a result's network, in their order; none if it was not trained here."""
    root = workspace_of(cell)
    stages = budgets.of_network(params, cell.method).stages
    if not stages:
        return []
    is_here = _record(root, cell.method).get("run_key") == cell.run_key
    reported = _reported(cell, len(stages))
    runs, before = [], 0
    for index, stage in enumerate(stages):
        steps = stage.training.iterations
        shown: Record = {}
        if is_here and (record := _record(root, stage.name)):
            steps = record["kept"]["steps"] if "kept" in record else steps
            shown = _shown_part(record)
        elif reported:
            steps = reported["steps"][index]
            shown = reported["records"][index] if "records" in reported else {}
        runs.append(StageRun(_as_tuned(params, stage, shown), shown, before, steps))
        before += steps
    return runs


def _as_tuned(params: Params, stage: Stage, record: Record) -> Stage:
    """A stage whose recipe has the values that its search has chosen, if the record has them."""
    if not stage.experiment.search or "search" not in record:
        return stage
    tuned = searches.with_chosen(params, stage.name, record["search"]["chosen"])
    return replace(stage, training=tuned.profile_of(stage.name).training or stage.training)


def seconds_of_stages(cell: Cell, runs: list[StageRun]) -> list[float] | None:
    """The time of each stage's steps, without its validations; None if one is not known."""
    times = []
    for run in runs:
        key = run.record.get("run_key")
        points = curves.read(workspace_of(cell), key) if key else {}
        # The last value of that curve is the mean speed.
        timed = [step for step, values in points.items() if "steps_per_second" in values]
        if not timed:
            return cast(list[float] | None, _reported(cell, len(runs)).get("seconds_of_stages"))
        times.append(round(run.steps / points[max(timed)]["steps_per_second"], 3))
    return times


def seconds(cell: Cell, runs: list[StageRun]) -> float | None:
    """The time of the steps of all stages; None if it is not known."""
    if times := seconds_of_stages(cell, runs):
        return round(sum(times), 1)
    return cast(float | None, _reported(cell, len(runs)).get("seconds"))


def to_keep(params: Params, cells: Iterable[Cell]) -> dict[str, dict[str, Any]]:
    """The content of `FILE`: what is known of each trained network, by its run key."""
    networks = {str(cell.run_key): cell for cell in cells if cell.method in params.tested}
    kept = {}
    for run_key, cell in networks.items():
        if runs := of_result(params, cell):
            kept[run_key] = {
                "steps": [run.steps for run in runs],
                "records": [run.record for run in runs],
                "seconds": seconds(cell, runs),
                "seconds_of_stages": seconds_of_stages(cell, runs),
            }
    return kept


def _reported(cell: Cell, stages: int) -> dict[str, Any]:
    """What the last report has kept of a result's network; empty if nothing."""
    kept: dict[str, dict[str, Any]] = {}
    with suppress(OSError, ValueError):
        kept = json.loads((workspace_of(cell) / layout.REPORT / FILE).read_bytes())
    own = kept.get(str(cell.run_key), {})
    return own if len(own.get("steps", ())) == stages else {}


def _record(root: Path, network: str) -> Record:
    return saved_network.read_if_pulled(root / layout.TRAINED / network)


def _shown_part(record: Record) -> Record:
    part = {key: value for key, value in record.items() if key in _FIELDS}
    settings = record.get("params", {})
    part["params"] = {key: value for key, value in settings.items() if key.startswith(_SETTINGS)}
    return cast(Record, part)

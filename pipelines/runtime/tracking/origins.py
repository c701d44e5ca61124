"""Finds where each tested network comes from: its record, its trainings' runs and its model."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from pipelines.evaluation.results import Cell
from pipelines.params import Params, workspace
from pipelines.runtime import tracking
from pipelines.runtime.tracking import stage_runs
from pipelines.runtime.tracking.links import Links
from pipelines.support import layout
from pipelines.training import saved_network
from pipelines.training.saved_network import Record


@dataclass(frozen=True)
class Origin:
    """Where a network comes from.

    Attributes:
        record: empty if the workspace lacks it, as a clone that has pulled only the results does.
        trainings: the address of each stage's run in MLflow, in their order.
        model: the address of the model with its weights, if MLflow has one.
    """

    record: Record
    trainings: Sequence[str]
    model: str | None


def of_results(
    cells: Sequence[Cell], params: Params, model_ids: Mapping[str, str]
) -> dict[str, Origin]:
    """The origin of each result's network, by its name in params.yaml.

    `model_ids` has the ids of MLflow's models by their networks' run keys.

    Raises:
        VSRError: a record is damaged, or MLflow does not answer.
    """
    runs = tracking.find_runs(stage_runs.METHODS)
    pages = {}
    models = {}
    if runs:
        links = Links.of(stage_runs.METHODS)
        for run, tags in runs.items():
            if stage_runs.TRAINED in tags:
                pages[tags[tracking.RUN_KEY]] = links.run(run.id)
        models = {run_key: links.model(model_id) for run_key, model_id in model_ids.items()}

    origins = {}
    for name, run_key in {cell.method: str(cell.run_key) for cell in cells}.items():
        record = _record(name)
        run_keys = [run_key]
        if record.get("run_key") != run_key:
            record = {}
        elif name in params.compared:
            earlier = params.compared[name].stages[:-1]
            run_keys[:0] = [_record(stage).get("run_key", "") for stage in earlier]
        trainings = [pages[key] for key in run_keys if key in pages]
        origins[name] = Origin(record, trainings, models.get(run_key))
    return origins


def _record(name: str) -> Record:
    return saved_network.read_if_pulled(workspace() / layout.TRAINED / name)

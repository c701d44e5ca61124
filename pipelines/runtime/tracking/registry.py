"""Keeps MLflow's model registry in step with the results: its versions and aliases."""

from __future__ import annotations

import logging
from collections.abc import Mapping
from pathlib import Path

from pipelines import metrics
from pipelines.params import Params, Suite, workspace
from pipelines.results import Cell, current
from pipelines.runtime import tracking
from pipelines.runtime.dvc import experiments
from pipelines.runtime.tracking import models
from pipelines.runtime.tracking.stage_runs import (
    METHODS,
    training,
)
from pipelines.training import saved_network

log = logging.getLogger(__name__)

MODEL = "vsr"
"""The name of the registered model.

Each trained network is a version of it. So is a suite's best method, with the alias `best-<suite>`.
"""


def update(cells: list[Cell], params: Params) -> dict[str, str]:
    """Register and upload the networks that MLflow lacks, and move each suite's alias to its best.

    Returns:
        The ids of the models of these results, by their networks' run keys.

    Raises:
        VSRError: MLflow does not answer, or rejects a model.
    """
    outdated = {cell.method for cell in cells if cell.outdated}
    cells = current(cells)
    networks = {cell.method: str(cell.run_key) for cell in cells}
    leaders: dict[str, str] = {}
    # The networks of DVC's temporary copy are not at the path that an alias would point to.
    if experiments.original(workspace()) == workspace():
        leaders = {
            key: name for key, suite in params.suites.items() if (name := best(suite, cells))
        }
        _register_missing(networks, set(leaders.values()), params)
        for key, suite in params.suites.items():
            if key not in leaders and outdated.intersection(suite.methods):
                models.delete_alias(tracking.uri(), MODEL, f"best-{key}")
    trainings: dict[str, tracking.Run] = {}
    model_ids: dict[str, str] = {}
    for run, tags in tracking.find_runs(METHODS).items():
        if (network := tags.get(tracking.RUN_KEY, "")) in networks.values():
            trainings[network] = run
            if models.ID in tags and models.upload(run, tags[models.ID]):
                model_ids[network] = tags[models.ID]
    for key, leader in leaders.items():
        alias = f"best-{key}"
        its_run = trainings.get(networks[leader])
        if not (its_run and tracking.set_alias(MODEL, alias, its_run)):
            models.delete_alias(tracking.uri(), MODEL, alias)  # it would name a worse network
            log.warning(f"MLflow has no model of {leader}, the best of {key}, so no alias {alias}.")
    return model_ids


def _register_missing(networks: Mapping[str, str], leaders: set[str], params: Params) -> None:
    """Register the workspace's networks that MLflow should have as models, but lacks.

    These are the best of each suite, which need not have been trained here, and trainings whose
    upload was refused.

    Args:
        networks: the run key of each method that has results.
        leaders: the best method of each suite.
        params: params.yaml.
    """
    runs = {
        tags.get(tracking.RUN_KEY): (run, tags) for run, tags in tracking.find_runs(METHODS).items()
    }
    for name, run_key in networks.items():
        run, tags = runs.get(run_key, (None, {}))
        weights = Path("data", "trained", name, saved_network.WEIGHTS)
        wanted = models.ID not in tags and (run or name in leaders)
        if not wanted or not (workspace() / weights).is_file():
            continue
        record = saved_network.read(workspace() / weights.parent)
        if record["run_key"] != run_key:
            continue
        if run is None:
            run = training(record, {}, params)
            run.finish("FINISHED")
        tracking.register_model(run, name, weights.as_posix(), record["sha256"], registered=MODEL)


def best(suite: Suite, cells: list[Cell]) -> str | None:
    """The name of a suite's best method, or None if none qualifies.

    Methods are ranked by the suite's first metric under each corpus's lead protocol, averaged
    over the suite's (corpus, degradation) pairs. Only those with a value on every pair qualify, and
    the first wins a tie.
    """
    pairs = {
        (corpus, degradation) for corpus in suite.corpora for degradation in suite.degradations
    }
    metric = metrics.get(suite.metrics[0])
    means: dict[str, float] = {}
    for method in suite.methods:
        values = {
            (cell.corpus, cell.degradation): cell.protocols[cell.lead_protocol].metrics.get(
                metric.name
            )
            for cell in cells
            if cell.method == method and cell.applicable and cell.lead_protocol
        }
        of_pairs = [value for pair in sorted(pairs) if (value := values.get(pair)) is not None]
        if pairs and len(of_pairs) == len(pairs):
            means[method] = sum(of_pairs) / len(of_pairs)
    if not means:
        return None
    return max(
        means, key=lambda method: means[method] if metric.higher_is_better else -means[method]
    )

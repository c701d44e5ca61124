"""Keeps MLflow's model registry in step with the results: its versions and aliases."""

from __future__ import annotations

import logging
from collections import defaultdict
from collections.abc import Mapping
from itertools import product
from pathlib import Path
from statistics import fmean

from pipelines.evaluation import metrics
from pipelines.evaluation.results import Cell
from pipelines.evaluation.same_frames import current
from pipelines.params import Params, workspace
from pipelines.runtime import branches, experiments, tracking
from pipelines.runtime.tracking import models
from pipelines.runtime.tracking.aliases import SuiteAlias
from pipelines.runtime.tracking.stage_runs import METHODS, training
from pipelines.support import layout
from pipelines.training import saved_network

log = logging.getLogger(__name__)

MODEL = "vsr"
"""The name of the registered model.

Each trained network is a version of it. So is a suite's best method, which gets a `SuiteAlias`.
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
    unranked = {cell.method for cell in cells if not cell.competes}
    networks = {cell.method: str(cell.run_key) for cell in cells}
    # The networks of DVC's temporary copy are not at the path that an alias would point to.
    moves_aliases = not experiments.is_copy(workspace())
    leaders = {key: best(params, key, cells) for key in params.suites}
    if moves_aliases:
        _register_missing(networks, set(filter(None, leaders.values())), params)

    trainings: dict[str, tracking.Run] = {}
    model_ids: dict[str, str] = {}
    for run, tags in tracking.find_runs(METHODS).items():
        if (network := tags.get(tracking.RUN_KEY, "")) in networks.values():
            trainings[network] = run
            if models.ID in tags and models.upload(run, tags[models.ID]):
                model_ids[network] = tags[models.ID]
    if not moves_aliases:
        return model_ids

    branch = branches.current()
    for key, leader in leaders.items():
        alias = SuiteAlias.find(MODEL, key, branch)
        if leader is not None:
            _mark_leader(alias, leader, trainings.get(networks[leader]))
        elif outdated.intersection(params.suites[key].methods):
            alias.remove(f"the results of {key} are outdated")
        elif unranked.intersection(params.suites[key].methods):
            alias.remove(f"no method of {key} is ranked")
        elif networks.keys() >= set(params.suites[key].methods):
            alias.remove(f"no ranked network of {key} has a score on all of its test pairs")
    return model_ids


def _mark_leader(alias: SuiteAlias, leader: str, run: tracking.Run | None) -> None:
    """Point an alias at the model of a suite's best method. Without a model, remove the alias."""
    if run is not None and alias.point_at(run):
        return
    alias.remove(f"{leader} is better")
    log.warning(
        f"MLflow has no model of {leader}, the best of {alias.suite}, so no alias {alias.name}."
    )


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
        weights = Path(layout.TRAINED, name, saved_network.WEIGHTS)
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


def best(params: Params, key: str, cells: list[Cell]) -> str | None:
    """The name of the best network of the suite `key`, or None if none qualifies.

    The suite's rows are ranked by its first metric under each corpus's lead protocol, averaged over
    its (corpus, degradation) pairs and over seeds. References are left out as in the report. Only
    rows with a value on every pair qualify, and the first wins a tie.

    The winner's first seed is returned, since its best seed would be chosen on the test clips. If
    the winner has another network for each degradation, none is the best.
    """
    from pipelines.report.analysis.lineup import Lineup  # slow to import

    suite = params.suites[key]
    entrants = Lineup(params)
    metric = metrics.get(suite.metrics[0])
    pairs = list(product(suite.corpora, suite.degradations))
    values: dict[str, list[float]] = defaultdict(list)
    networks: dict[str, set[str]] = defaultdict(set)
    for pair in pairs:
        for outcome in entrants.outcomes(suite.methods, cells, *pair):
            value = outcome.value(str(outcome.cell.lead_protocol), metric.name)
            if value is not None:
                values[outcome.entrant.name].append(value)
                networks[outcome.entrant.name].add(outcome.cell.method)
    scored = [each for each in entrants.entrants(suite.methods) if each.name in values]
    references = entrants.references(scored, [key])
    means = {}
    for entrant in scored:
        if entrant.name not in references and len(values[entrant.name]) == len(pairs):
            means[entrant.name] = fmean(values[entrant.name])
    if not means:
        return None
    choose = max if metric.higher_is_better else min
    winners = networks[choose(means, key=means.__getitem__)]
    return winners.pop() if len(winners) == 1 else None

"""Gives MLflow the workspace's current runs, and takes the others out of its views."""

from __future__ import annotations

import logging
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from functools import partial

from pipelines.evaluation import results, same_frames
from pipelines.evaluation.results import Cell
from pipelines.graph import registry
from pipelines.graph.key import run_key
from pipelines.graph.registry import schedules
from pipelines.graph.run import Run
from pipelines.graph.stage_name import StageName
from pipelines.params import Params
from pipelines.runtime import branches, experiments, tracking
from pipelines.runtime.dvc import lineage, lockfile
from pipelines.runtime.dvc.run_cache import Records
from pipelines.runtime.tracking import curves, membership, projects, stage_runs
from pipelines.runtime.tracking.connection import connect, translate_errors
from pipelines.runtime.tracking.stage_runs import EVALUATIONS, MEASUREMENTS, METHODS
from pipelines.support import layout
from pipelines.training import saved_network

log = logging.getLogger(__name__)

MIGRATED_KEY = "vsr.migrated_key"
"""The tag with a training's run key after `vsr migrate`. Its saved network names the original."""

_STAGES = {
    METHODS: (layout.TRAINED + "/{name}", "{name}"),
    EVALUATIONS: (
        layout.RESULTS + "/{name}/{corpus}/{degradation}",
        "{name}-{corpus}-{degradation}",
    ),
    MEASUREMENTS: (layout.RESULTS + "/{name}/{corpus}/" + results.MEASURED, "{name}-{corpus}"),
}
"""For each experiment of results: the output and the key of a run's stage."""


def update(report: lineage.Stage, cells: Sequence[Cell], loaded: Params) -> list[str]:
    """Log the current results that MLflow lacks, and take all other runs out of this git branch.

    A run that no branch uses any more is superseded. Only runs that this workspace's history knows
    are taken out, so those of a colleague on the same branch stay.

    Args:
        report: the running stage `report`.
        cells: all results, from `freshness.load_results`.

    Returns:
        The ids of the current runs.

    Raises:
        VSRError: MLflow does not answer, or rejects a run.
    """
    _announce_project()
    records = Records(report.root)
    branch = branches.current()
    # A queued experiment replaces no result.
    shown: set[str] = set()
    if not experiments.is_copy(report.root):
        shown = {cell.method for cell in cells}
    ids = []
    has_trainings = False
    for experiment, loggers in _loggers(report, same_frames.current(cells), loaded).items():
        found = {
            tags.get(tracking.RUN_KEY)
            for tags in tracking.find_runs(experiment, "status = 'FINISHED'").values()
        }
        missing = [logger for key, logger in loggers.items() if key not in found and logger]
        for logger in missing:
            logger()
        if missing:
            log.info(
                "MLflow lacked %d of the %s, and has them now",
                len(missing),
                experiment.partition("/")[2],
            )
        for run, tags in tracking.find_runs(experiment).items():
            if tags.get(tracking.RUN_KEY) in loggers:
                ids.append(run.id)
                # Colours follow params.yaml, which may have changed since the run was logged.
                describe = (
                    stage_runs.training_tags if experiment == METHODS else stage_runs.appearance
                )
                described = describe(loaded, tags.get("vsr.name", ""))
                has_trainings |= stage_runs.TRAINED in described
                run.tag(membership.join(tags, branch) | membership.changed(tags, described))
                if stage_runs.TRAINED in described:  # this sends only the curves that it lacks
                    run.curves(curves.recall(report.root, tags[tracking.RUN_KEY]))
            elif tags.get("vsr.name") in shown:
                changes = membership.leave(tags, branch)
                if changes and _is_known(records, experiment, tags):
                    run.tag(changes)
    if has_trainings:
        stage_runs.save_view_of_trainings()
    return ids


def _loggers(
    report: lineage.Stage, cells: Sequence[Cell], loaded: Params
) -> dict[str, dict[str, Callable[[], None] | None]]:
    """List the current runs, each with a function that logs it if MLflow lacks it.

    The result is keyed by MLflow experiment, then by run key. The function is None for a network
    that has no training, or whose record is not in the workspace.
    """
    root = report.root
    stages = {}
    for name, entry in lockfile.read(root).items():
        if registry.kind_of(name).is_result:
            run = Run.from_entry(entry)
            stages[name] = replace(report, run_key=run_key(name, run), hashes=dict(run.deps))
    records = {
        file.parent.name: saved_network.read(file.parent)
        for file in root.glob(f"{layout.TRAINED}/[!.]*/{saved_network.RECORD}")
    }
    loggers: dict[str, dict[str, Callable[[], None] | None]] = {
        METHODS: {str(cell.run_key): None for cell in cells},
        EVALUATIONS: {},
        MEASUREMENTS: {},
    }
    for name in schedules(loaded).keys() & stages.keys():
        if record := records.get(StageName(name).key):
            curves.recall(root, record["run_key"])  # for the report, too
            loggers[METHODS][record["run_key"]] = partial(
                _log_training, stages[name], record, loaded
            )
    scoring = registry.kind_writing(layout.RESULTS)
    timing = registry.kind_writing(f"{layout.RESULTS}/*/{results.MEASURED}")
    for cell in (cell for cell in cells if cell.applicable):
        if stage := stages.get(scoring.stage(cell.method, cell.corpus, cell.degradation)):
            loggers[EVALUATIONS][stage.run_key] = partial(
                stage_runs.scores, stage, cell, cell.folder, loaded
            )
        stage = stages.get(timing.stage(cell.method, cell.corpus))
        if stage and cell.timing and (record := records.get(cell.method)):
            loggers[MEASUREMENTS].setdefault(
                stage.run_key,
                partial(
                    stage_runs.measurement,
                    stage,
                    record,
                    cell.corpus,
                    cell.cost,
                    cell.timing,
                    loaded,
                ),
            )
    return loggers


def _log_training(stage: lineage.Stage, record: saved_network.Record, loaded: Params) -> None:
    points = curves.recall(stage.root, record["run_key"])
    if not points:
        log.warning(
            "MLflow gets %s without curves, which only its first store has.", record["name"]
        )
    run = stage_runs.training(record, stage.inputs, loaded)
    with run.working():
        run.curves(points)
        run.tag(stage_runs.outcome_tags(record, record["params"].get("training.iterations", 0)))


def _is_known(records: Records, experiment: str, tags: Mapping[str, str]) -> bool:
    """Whether DVC's records in this workspace have the stage that logged the run with `tags`."""
    output, key = _STAGES[experiment]
    parts = {part: tags.get(f"vsr.{part}") for part in ("name", "corpus", "degradation")}
    for entry in records.with_output(output.format(**parts)):
        run = Run.from_entry(entry)
        stage = registry.kind_of_run(run).stage(key.format(**parts))
        if run_key(stage, run) in (tags.get(tracking.RUN_KEY), tags.get(MIGRATED_KEY)):
            return True
    return False


def _announce_project() -> None:
    """Say under which name MLflow has this project, and refuse to use another's."""
    with translate_errors(tracking.uri()):
        client = connect(tracking.uri())
        projects.check_writable(client)
        own = projects.scoped(client, projects.DEFAULT)
    if own != projects.DEFAULT:
        log.info("MLflow has this project as %s/… and models:/%s.", own, own)

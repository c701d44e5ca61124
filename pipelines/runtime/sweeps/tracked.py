"""Shows the points of a sweep as one comparison: a saved view of their trainings' runs."""

from __future__ import annotations

from pathlib import Path

from pipelines.params import Params
from pipelines.runtime import branches, tracking
from pipelines.runtime.sweeps.points import Point
from pipelines.runtime.tracking import stage_runs, views
from pipelines.support import layout
from pipelines.training import saved_network

_TAG = "vsr.sweep."
"""Before a sweep's name, the tag of its runs. The value is the name of the run's point."""


def log(point: Point, root: Path, loaded: Params) -> None:
    """Add the finished trainings of a point to the view of its sweep.

    This is called after the stages and not by them, because DVC skips a training that it has
    cached.

    Args:
        root: the folder in which the point ran.

    Raises:
        VSRError: MLflow does not answer or reports an error.
    """
    sweep = branches.label(point.sweep)
    folders = [root / layout.TRAINED / name for name in point.experiments(loaded)]
    records = [saved_network.read(folder) for folder in folders if folder.is_dir()]
    if not records:
        return
    tracking.preflight()
    for record in records:
        run = _run_of(record, loaded)
        run.add_params(point.values)
        # Charts tell runs apart by name and colour, which would be the same for all points.
        name = f"{point.name} ({record['name']})"
        run.tag({_TAG + sweep: point.name, "mlflow.runName": name, stage_runs.COLOUR: None})
    views.save_view(stage_runs.METHODS, f"sweep-{sweep}", _view(sweep, list(point.values)))


def _view(sweep: str, varied: list[str]) -> views.View:
    """The view of a sweep, with the best point first. `varied` are the params that it varies."""
    score = views.metric(stage_runs.KEPT_PSNR)
    columns = {views.tag(_TAG + sweep): 140, score: 160}
    charts = [views.curves("validation/psnr")]
    for key in varied:
        columns[views.param(key)] = 160
        charts.append(views.scatter(key, stage_runs.KEPT_PSNR, x_is_param=True))
    sections = [views.Section(f"sweep-{sweep}", charts)]
    return views.View(views.having(_TAG + sweep), columns, score, sections, descending=True)


def _run_of(record: saved_network.Record, loaded: Params) -> tracking.Run:
    """Find the MLflow run of a finished training, or create it, and log its validation score."""
    where = f"tags.`{tracking.RUN_KEY}` = '{record['run_key']}'"
    run = next(iter(tracking.find_runs(stage_runs.METHODS, where)), None)
    if run is None:
        run = stage_runs.training(record, {}, loaded)
        run.finish("FINISHED")
    if "validation_psnr" in record:
        run.update({stage_runs.KEPT_PSNR: record["validation_psnr"]})
    return run

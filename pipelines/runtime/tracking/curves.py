"""Copies the curves of finished trainings from MLflow into the workspace."""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path

from pipelines.runtime import tracking
from pipelines.runtime.tracking import curve_layout
from pipelines.runtime.tracking.connection import connect, translate_errors
from pipelines.runtime.tracking.lookup import all_pages
from pipelines.support.errors import VSRError
from pipelines.training.monitoring import Points, curves


def keep(root: Path, run_key: str, run: tracking.Run) -> Points:
    """Copy the curves of an MLflow run into the workspace `root`, and return them.

    They are saved under the training's `run_key`.

    Raises:
        VSRError: MLflow does not answer or reports an error.
    """
    run.replace_if_deleted()
    points = _download(run)
    curves.write(root, run_key, points)
    return points


def inherit(root: Path, run_key: str, run: tracking.Run, step: int, with_tests: bool) -> None:
    """Give `run` the curves up to `step` of the training with `run_key`, which it continues.

    Scores on test clips are left out unless `with_tests` is true.

    Raises:
        VSRError: MLflow does not answer or reports an error.
    """
    points = curves.read(root, run_key)
    if not points:  # it was interrupted
        for earlier in tracking.find_runs(
            "vsr/methods", f"tags.`{tracking.RUN_KEY}` = '{run_key}'"
        ):
            points |= _download(earlier)
    inherited: Points = {}
    for at, values in points.items():
        for name, value in values.items():
            # The long clip tests the saved network, and says nothing about a step.
            is_left_out = name.endswith("/long_clip_loss") or (
                name.startswith("test/") and not with_tests
            )
            if at <= step and not is_left_out:
                inherited.setdefault(at, {})[name] = value
    run.curves(inherited)
    run.tag({"vsr.continues": run_key})


def _download(run: tracking.Run) -> Points:
    points: Points = {}
    with translate_errors(run.uri):
        client = connect(run.uri)
        stored = client.get_run(run.id).data
        for name in stored.metrics:
            for point in client.get_metric_history(run.id, name):
                points.setdefault(point.step, {})[name] = point.value
    return curve_layout.from_mlflow(points, stored.tags)


def recall(root: Path, run_key: str) -> Points:
    """Return the curves of the training with this run key; empty if they are found nowhere.

    The workspace's own copy is tried first, then the configured MLflow store, then the workspace's
    `mlflow.db`. Curves that come from MLflow are also saved in the workspace.
    """
    points = curves.read(root, run_key)
    if points:
        return points
    local_store = f"sqlite:///{root / 'mlflow.db'}"
    for store in dict.fromkeys([tracking.uri(), local_store]):
        with suppress(VSRError), translate_errors(store):  # the local store need not exist
            client = connect(store)
            everywhere = [each.experiment_id for each in all_pages(client.search_experiments)]
            where = f"tags.`{tracking.RUN_KEY}` = '{run_key}' AND status = 'FINISHED'"
            for run in client.search_runs(everywhere, where):
                points = keep(root, run_key, tracking.Run(store, run.info.run_id))
                if points:
                    return points
    return {}

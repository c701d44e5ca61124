"""Copies the curves of finished trainings from MLflow into the workspace."""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path

from pipelines.monitoring import Points, curves
from pipelines.runtime import tracking
from pipelines.runtime.tracking.connection import connect, translate_errors
from pipelines.support.errors import VSRError


def keep(root: Path, run_key: str, run: tracking.Run) -> Points:
    """Save and return the curves of a run. Raises `VSRError` if MLflow fails."""
    run.replace_if_deleted()
    points: Points = {}
    with translate_errors(run.uri):
        client = connect(run.uri)
        for name in client.get_run(run.id).data.metrics:
            for point in client.get_metric_history(run.id, name):
                points.setdefault(point.step, {})[name] = point.value
    curves.write(root, run_key, points)
    return points


def recall(root: Path, run_key: str) -> Points:
    """A training's curves from the workspace, today's store or the local one; empty without any."""
    points = curves.read(root, run_key)
    if points:
        return points
    local_store = f"sqlite:///{root / 'mlflow.db'}"
    for store in dict.fromkeys([tracking.uri(), local_store]):
        with suppress(VSRError), translate_errors(store):  # the local store need not exist
            client = connect(store)
            everywhere = [each.experiment_id for each in client.search_experiments()]
            where = f"tags.`{tracking.RUN_KEY}` = '{run_key}' AND status = 'FINISHED'"
            for run in client.search_runs(everywhere, where):
                points = keep(root, run_key, tracking.Run(store, run.info.run_id))
                if points:
                    return points
    return {}

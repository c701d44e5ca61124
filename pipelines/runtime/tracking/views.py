"""Saved views of MLflow's run table and charts.

MLflow's web UI stores a view as a tag of the experiment, in a format without a public interface (as
of MLflow 3.17).
"""

from __future__ import annotations

import base64
import json
import time
import zlib
from collections.abc import Sequence

from pipelines.runtime.tracking import projects
from pipelines.runtime.tracking.connection import (
    connect,
    exclusive,
    experiment_id,
    translate_errors,
    uri,
)
from pipelines.runtime.tracking.encoding import image_key

_TAG = "mlflow.sharedViewState."
"""Prefix of the tag's name, before the name of the view."""

_RUN_NAME = "attributes.`Run Name`"
_NAME_WIDTH = 300
"""Width of the name column in pixels. MLflow's default, 190, cuts names after 25 characters."""


def save_view(
    experiment: str,
    name: str,
    *,
    title: str,
    where: str,
    params: Sequence[str],
    metrics: Sequence[str],
    against: str,
    images: Sequence[str],
) -> None:
    """Save or replace a view of an experiment's runs, which MLflow's UI lists under *Views*.

    The table has a column per metric and param, and is sorted by the last param. The charts are a
    bar chart per metric, a scatter plot of the first metric over `against`, and the images.

    Args:
        experiment: the name of the MLflow experiment.
        name: the name of the view, also the `viewStateShareKey` in its URL.
        title: heading of the charts.
        where: filter for the runs, see `find_runs`.
        params, metrics: the names of those to show.
        against: the metric on the scatter plot's horizontal axis.
        images: names of images that were logged by `Run.images`.

    Raises:
        VSRError: MLflow does not answer or reports an error.
    """
    charts: list[dict[str, object]] = [
        {"type": "BAR", "uuid": f"{name}-{metric}", "metricKey": metric, "displayName": metric}
        for metric in metrics
    ]
    axes = {
        "xaxis": {"type": "METRIC", "key": against},
        "yaxis": {"type": "METRIC", "key": metrics[0]},
    }
    charts.append({"type": "SCATTER", "uuid": f"{name}-{against}", **axes})
    charts += [
        {
            "type": "IMAGE",
            "uuid": f"{name}-{key}",
            "imageKeys": [key],
            "step": 0,
            "showRunParams": False,
        }
        for key in map(image_key, images)
    ]
    columns = [f"metrics.`{key}`" for key in [*metrics, against]]
    columns += [f"params.`{key}`" for key in params]
    state = _state(name, title, where, columns, charts)
    _save(experiment, name, state | {"orderByKey": f"params.`{params[-1]}`", "orderByAsc": True})


def save_comparison(
    experiment: str, name: str, *, tag: str, params: Sequence[str], metric: str, curve: str
) -> None:
    """Save or replace a view that ranks the runs which have a tag, with the highest score first.

    Args:
        experiment, name: as for `save_view`.
        tag: selects the runs, and is the first column.
        params: the further columns. Each also gets a scatter plot of the score.
        metric: the score.
        curve: a metric to plot over the steps.

    Raises:
        VSRError: MLflow does not answer or reports an error.
    """
    charts: list[dict[str, object]] = [
        {
            "type": "LINE",
            "uuid": f"{name}-{curve}",
            "metricKey": curve,
            "selectedMetricKeys": [curve],
            "xAxisKey": "step",
            "scaleType": "linear",
            "xAxisScaleType": "linear",
            "lineSmoothness": 0,
        }
    ]
    for key in params:
        axes = {"xaxis": {"type": "PARAM", "key": key}, "yaxis": {"type": "METRIC", "key": metric}}
        charts.append({"type": "SCATTER", "uuid": f"{name}-{key}", **axes})
    columns = [f"tags.`{tag}`", f"metrics.`{metric}`", *(f"params.`{key}`" for key in params)]
    state = _state(name, name, f"tags.`{tag}` LIKE '%'", columns, charts)
    _save(experiment, name, state | {"orderByKey": f"metrics.`{metric}`", "orderByAsc": False})


def _state(
    name: str, title: str, where: str, columns: Sequence[str], charts: Sequence[dict[str, object]]
) -> dict[str, object]:
    """The settings of a view as MLflow's UI stores them, except for the order of its rows."""
    return {
        "searchFilter": where,
        "startTime": "ALL",
        "lifecycleFilter": "Active",
        "modelVersionFilter": "All Runs",
        "selectedColumns": columns,
        "columnOrder": [_RUN_NAME, *columns],
        "columnWidths": {_RUN_NAME: _NAME_WIDTH},
        "runsHiddenMode": "FIRST_20_RUNS",
        "isAccordionReordered": True,
        "compareRunSections": [
            {"uuid": name, "name": title, "display": True, "isReordered": False}
        ],
        "compareRunCharts": [
            {**chart, "metricSectionId": name, "runsCountToCompare": 20, "deleted": False}
            for chart in charts
        ],
    }


def _save(experiment: str, name: str, state: dict[str, object]) -> None:
    """Store a view in a tag of its experiment, unless the tag has these settings already."""
    packed = "deflate;" + base64.b64encode(zlib.compress(json.dumps(state).encode())).decode()
    key = f"{_TAG}{name}"
    store = uri()
    with translate_errors(store), exclusive(store):
        client = connect(store)
        identifier = experiment_id(client, store, projects.scoped(client, experiment))
        saved = client.get_experiment(identifier).tags.get(key)
        if saved is None or json.loads(saved)["state"] != packed:
            now = int(time.time() * 1000)
            tag = {"name": name, "createdAt": now, "updatedAt": now, "state": packed}
            client.set_experiment_tag(identifier, key, json.dumps(tag))


def view_addresses() -> dict[str, str]:
    """The URL fragment (`#/experiments/…`) of every saved view in MLflow's UI, keyed by view name.

    Raises:
        VSRError: MLflow does not answer or reports an error.
    """
    store = uri()
    with translate_errors(store):
        client = connect(store)
        prefix = projects.scoped(client, f"{projects.DEFAULT}/")
        experiments = [each for each in client.search_experiments() if each.name.startswith(prefix)]
    addresses = {}
    for experiment in experiments:
        names = [key.removeprefix(_TAG) for key in experiment.tags if key.startswith(_TAG)]
        for name in names:
            addresses[name] = (
                f"#/experiments/{experiment.experiment_id}/runs?viewStateShareKey={name}"
                "&workflowType=machine_learning"  # MLflow's default pages are for language models
            )
    return addresses

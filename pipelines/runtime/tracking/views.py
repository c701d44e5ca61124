"""Saved views of MLflow's run table and charts.

MLflow's web UI stores a view as a tag of the experiment, in a format without a public interface (as
of MLflow 3.17). Only this module knows that format.
"""

from __future__ import annotations

import base64
import json
import time
import zlib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from pipelines.runtime.branches import Branch, label
from pipelines.runtime.tracking import projects
from pipelines.runtime.tracking.connection import (
    connect,
    exclusive,
    experiment_id,
    translate_errors,
    uri,
)
from pipelines.runtime.tracking.encoding import image_key, valid_key
from pipelines.runtime.tracking.links import MODEL_TRAINING, Links
from pipelines.runtime.tracking.lookup import all_pages

EVERYTHING = "all-results"
TRAININGS = "training-curves"
"""These two are named with a `-`, which the name of a suite cannot have."""

_TAG = "mlflow.sharedViewState."
"""Prefix of the tag's name, before the name of the view."""

_RUN_NAME = "attributes.`Run Name`"
_CREATED = "runDateAndNestInfo"
_CREATED_WIDTH = 34
"""The column with a run's age cannot be hidden, so it is narrow. Much smaller widths are ignored."""

Chart = dict[str, object]
"""The settings of one chart."""


@dataclass(frozen=True)
class Section:
    """Charts under one heading, one below the other, each `height` pixels high."""

    title: str
    charts: Sequence[Chart]
    height: int = 400


@dataclass(frozen=True)
class View:
    """A table of runs, and their charts.

    Args:
        where: filter for the runs, see `find_runs`.
        columns: the width in pixels of each column after the run's name. The keys come from
            `metric`, `param` and `tag`.
        order: the key by which the rows are sorted.
        descending: whether the largest value comes first.
        name_width: the width of the run's name in pixels.
        opens_charts: whether the view's address leads to the charts instead of the table.
    """

    where: str
    columns: Mapping[str, int]
    order: str
    sections: Sequence[Section]
    descending: bool = False
    name_width: int = 300
    opens_charts: bool = False


def metric(name: str) -> str:
    """The key of a metric in columns and filters."""
    return f"metrics.`{valid_key(name)}`"


def param(name: str) -> str:
    """The key of a param in columns and filters."""
    return f"params.`{valid_key(name)}`"


def tag(name: str) -> str:
    """The key of a tag in columns and filters."""
    return f"tags.`{valid_key(name)}`"


def having(tag_name: str) -> str:
    """The filter for the runs that have a tag, whatever its value."""
    return f"{tag(tag_name)} LIKE '%'"


def bars(name: str) -> Chart:
    """A bar per run for the metric `name`."""
    return {"type": "BAR", "metricKey": valid_key(name)}


def curves(name: str) -> Chart:
    """A line per run for the metric `name` over the steps."""
    return {
        "type": "LINE",
        "metricKey": name,
        "selectedMetricKeys": [name],
        "xAxisKey": "step",
        "scaleType": "linear",
        "xAxisScaleType": "linear",
        "lineSmoothness": 0,
    }


def scatter(x: str, y: str, *, x_is_param: bool = False) -> Chart:
    """A point per run, with the metric `y` over the metric or param `x`."""
    return {
        "type": "SCATTER",
        "xaxis": {"type": "PARAM" if x_is_param else "METRIC", "key": valid_key(x)},
        "yaxis": {"type": "METRIC", "key": valid_key(y)},
    }


def images(name: str) -> Chart:
    """The image `name` of the first ten runs, as `Run.images` has logged it at step 0."""
    return {"type": "IMAGE", "imageKeys": [image_key(name)], "step": 0, "showRunParams": False}


def name_on(name: str, branch: Branch) -> str:
    """The name on a git branch of a view that is no suite's: `<name>-<branch>` off the default."""
    return name if branch.name == branch.default else f"{name}-{label(branch.name)}"


def save_view(experiment: str, name: str, view: View) -> None:
    """Save or replace a view of an experiment's runs, which MLflow's UI lists under *Views*.

    Saving the same view again changes nothing.

    Args:
        experiment: the name of the MLflow experiment.
        name: the name of the view, also the `viewStateShareKey` in its URL.

    Raises:
        VSRError: MLflow does not answer or reports an error.
    """
    state = json.dumps(_state(name, view))
    packed = "deflate;" + base64.b64encode(zlib.compress(state.encode())).decode()
    # MLflow ignores the last two keys, which are for `view_addresses`.
    content = {"name": name, "state": packed, "where": view.where, "charts": view.opens_charts}
    key = f"{_TAG}{name}"
    store = uri()
    with translate_errors(store), exclusive(store):
        client = connect(store)
        identifier = experiment_id(client, store, projects.scoped(client, experiment))
        saved = _parse(client.get_experiment(identifier).tags.get(key, ""))
        if not content.items() <= saved.items():
            now = int(time.time() * 1000)
            times = {"createdAt": now, "updatedAt": now}
            client.set_experiment_tag(identifier, key, json.dumps(content | times))


def delete_view(experiment: str, name: str) -> None:
    """Delete a view that an experiment has. Raises `VSRError` if MLflow fails."""
    with translate_errors(uri()):
        connect(uri()).delete_experiment_tag(Links.of(experiment).experiment_id, f"{_TAG}{name}")


def _state(name: str, view: View) -> dict[str, object]:
    """The settings of a view as MLflow's UI stores them."""
    sections: list[dict[str, object]] = []
    charts: list[Chart] = []
    for section in view.sections:
        if not section.charts:
            continue
        section_id = f"{name}-section-{len(sections)}"
        sections.append(
            {
                "uuid": section_id,
                "name": section.title,
                "display": True,
                "isReordered": True,  # or MLflow sorts the charts by name
                "columns": 1,
                "cardHeight": section.height,
            }
        )
        for chart in section.charts:
            place = {"uuid": f"{name}-chart-{len(charts)}", "metricSectionId": section_id}
            charts.append({**chart, **place, "runsCountToCompare": 20, "deleted": False})
    widths = {_RUN_NAME: view.name_width, _CREATED: _CREATED_WIDTH, **view.columns}
    return {
        "searchFilter": view.where,
        "orderByKey": view.order,
        "orderByAsc": not view.descending,
        "startTime": "ALL",
        "lifecycleFilter": "Active",
        "modelVersionFilter": "All Runs",
        "selectedColumns": list(view.columns),
        "columnOrder": list(widths),
        "columnWidths": widths,
        "runsHiddenMode": "SHOW_ALL",
        "isAccordionReordered": True,
        "compareRunSections": sections,
        "compareRunCharts": charts,
    }


def view_addresses(*, empty: bool = True) -> dict[str, str]:
    """The URL fragment (`#/experiments/…`) of every saved view in MLflow's UI, keyed by view name.

    Args:
        empty: whether to include views without runs, such as that of a suite that was not run.

    Raises:
        VSRError: MLflow does not answer or reports an error.
    """
    store = uri()
    addresses = {}
    with translate_errors(store):
        client = connect(store)
        prefix = projects.scoped(client, f"{projects.DEFAULT}/")
        experiments = [
            each for each in all_pages(client.search_experiments) if each.name.startswith(prefix)
        ]
        for experiment in experiments:
            identifier = experiment.experiment_id
            for name, saved in _views_in(experiment.tags).items():
                where = saved.get("where", "")
                if not empty and not client.search_runs([identifier], where, max_results=1):
                    continue
                address = f"#/experiments/{identifier}/runs?viewStateShareKey={name}"
                mode = "&compareRunsMode=CHART" if saved.get("charts") else ""
                addresses[name] = f"{address}&{MODEL_TRAINING}{mode}"
    return addresses


def _views_in(tags: Mapping[str, str]) -> dict[str, dict[str, Any]]:
    """The content of each view among an experiment's tags, by the view's name."""
    return {key.removeprefix(_TAG): _parse(tags[key]) for key in tags if key.startswith(_TAG)}


def _parse(saved: str) -> dict[str, Any]:
    """The content of a view's tag; empty for a view that a user saved in an older format."""
    try:
        return dict(json.loads(saved))
    except ValueError:
        return {}

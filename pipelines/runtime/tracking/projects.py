"""Keeps the projects of one MLflow store apart.

The first project of a store has the model `vsr` and the experiments `vsr/…`. A later one has its
own name instead of `vsr`. A workspace without a name reads `vsr`, and writes there unless that
belongs to a project with a name.

Every experiment and registered model records in its tags which project created it, and under which
prefix. Tags survive when an experiment is renamed or deleted, so a project keeps its prefix.
`vsr migrate` does not add missing tags, as a server also holds the projects of other workspaces.
"""

from __future__ import annotations

import os
import re
from typing import TYPE_CHECKING

from pipelines import params
from pipelines.runtime import experiments
from pipelines.runtime.tracking.lookup import all_pages, if_exists
from pipelines.support.checkout import PROJECT
from pipelines.support.errors import VSRError

if TYPE_CHECKING:  # importing mlflow takes seconds
    from mlflow import MlflowClient
    from mlflow.entities import Experiment

DEFAULT = "vsr"
TAG = "vsr.project"
"""The tag of an experiment or registered model that names the project which created it."""

_PREFIX_TAG = "vsr.prefix"
"""The tag with the first part of the name that it was created under."""


def name() -> str:
    """The name of the workspace's project.

    Raises:
        VSRError: its file does not hold a name.
    """
    file = experiments.original(params.find().parent) / PROJECT
    text = file.read_text("utf-8-sig", "replace").strip() if file.is_file() else DEFAULT
    if not re.fullmatch(r"[\w-]+", text, re.ASCII):
        raise VSRError(
            f"{file} is not a project's name: write one word of letters, digits and '-'."
        )
    return text


def creation_tags(scoped_name: str) -> dict[str, str]:
    """The tags for a new experiment or registered model, given its name from `scoped`."""
    return {TAG: name(), _PREFIX_TAG: scoped_name.partition("/")[0]}


def scoped(client: MlflowClient, default: str) -> str:
    """Translate the default name of the model or of an experiment into this project's name for it.

    For example, `vsr/methods` becomes `holidays/methods` for the project `holidays`, if another
    project of the store already has `vsr`. A name whose first part is not `vsr` is returned as it
    is. So is every name without `MLFLOW_TRACKING_URI`, since the store is then the workspace's own.
    """
    if default.partition("/")[0] != DEFAULT or not os.environ.get("MLFLOW_TRACKING_URI"):
        return default
    return _prefix(client, name()) + default.removeprefix(DEFAULT)


def check_writable(client: MlflowClient) -> None:
    """Keep a workspace without a name from adding runs to another project, and taking its aliases.

    Raises:
        VSRError: a project with a name has `vsr` in this store.
    """
    if name() != DEFAULT or not os.environ.get("MLFLOW_TRACKING_URI"):
        return
    if (other := owner(client)) not in (None, DEFAULT):
        raise VSRError(
            f"this workspace has no name, and MLflow's `{DEFAULT}` belongs to the project {other}: "
            f"write a new name into {PROJECT}, or {other} if this is that project."
        )


def _prefix(client: MlflowClient, project: str) -> str:
    """The prefix that a project already uses in a store; for a new one, `vsr` if that is free."""
    if project == DEFAULT:
        return DEFAULT
    own_experiments = _experiments(client, f"tags.`{TAG}` = '{project}'")
    if any(_prefix_of(experiment) == project for experiment in own_experiments):
        return project
    if owner(client) not in (None, project):
        return project
    # Its experiments may be gone for good while its model remains.
    model = if_exists(client.get_registered_model, project)
    return project if model and model.tags.get(TAG, project) == project else DEFAULT


def owner(client: MlflowClient) -> str | None:
    """The project that uses the names `vsr` and `vsr/…` in a store; None if no project does."""
    model = if_exists(client.get_registered_model, DEFAULT)
    if model and model.tags.get(TAG, DEFAULT) != DEFAULT:
        return str(model.tags[TAG])
    tagged = _experiments(client, f"tags.`{TAG}` LIKE '%'")
    users = [each.tags[TAG] for each in tagged if _prefix_of(each) == DEFAULT]
    for project in users:
        if project != DEFAULT:  # workspaces without a name only share the owner's names
            return str(project)
    if users or _experiments(client, f"name LIKE '{DEFAULT}/%'"):
        return DEFAULT
    if model and tagged and TAG not in model.tags and _PREFIX_TAG not in tagged[0].tags:
        # Release 0.8 tagged neither the model nor the prefix. The oldest experiment, which has
        # been renamed, then belongs to the first project.
        oldest = tagged[0]
        return DEFAULT if _prefix_of(oldest) == oldest.tags[TAG] else str(oldest.tags[TAG])
    return DEFAULT if model else None


def _experiments(client: MlflowClient, where: str) -> list[Experiment]:
    """The experiments that match a filter, deleted ones too, with the oldest first."""
    from mlflow.entities import ViewType

    return all_pages(
        client.search_experiments, ViewType.ALL, filter_string=where, order_by=["creation_time"]
    )


def _prefix_of(experiment: Experiment) -> str:
    """The prefix that an experiment was created under. Those of release 0.8 lack the tag."""
    return str(experiment.tags.get(_PREFIX_TAG, experiment.name.partition("/")[0]))

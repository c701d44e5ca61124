"""Keeps the projects of one MLflow store apart.

The first project of a store has the model `vsr` and the experiments `vsr/…`. A later one has its
own name instead of `vsr`. A workspace without a name, such as one of release 0.7, always has `vsr`.
"""

from __future__ import annotations

import os
import re
from typing import TYPE_CHECKING

from pipelines import params
from pipelines.runtime.dvc import experiments
from pipelines.support.checkout import PROJECT
from pipelines.support.errors import VSRError

if TYPE_CHECKING:
    from mlflow import MlflowClient

DEFAULT = "vsr"
TAG = "vsr.project"
"""The tag of an experiment that names the project which created it."""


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


def owner(client: MlflowClient) -> str | None:
    """The project that has the default names in a store; None if they are free."""
    first = client.search_experiments(
        max_results=1, filter_string=f"name LIKE '{DEFAULT}/%'", order_by=["creation_time"]
    )
    return first[0].tags.get(TAG, DEFAULT) if first else None


def scoped(client: MlflowClient, default: str) -> str:
    """This project's name for the model `vsr` or an experiment `vsr/…`. Other names stay."""
    if default.partition("/")[0] != DEFAULT or not os.environ.get("MLFLOW_TRACKING_URI"):
        return default
    own = name()
    if own == DEFAULT or owner(client) in (None, own):
        return default
    return own + default.removeprefix(DEFAULT)

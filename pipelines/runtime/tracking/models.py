"""Trained networks in MLflow's model registry, by reference: DVC stores the files."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

from pipelines.runtime.tracking.connection import connect, exclusive, translate_errors
from pipelines.runtime.tracking.encoding import redact
from pipelines.runtime.tracking.runs import Run, log_texts

if TYPE_CHECKING:  # importing mlflow takes seconds
    from mlflow import MlflowClient


def register_model(
    run: Run, name: str, path: str, sha256: str, *, registered: str | None = None
) -> None:
    """Log a trained network as an MLflow model that refers to its file by path and SHA-256.

    Does nothing if the run already has a model with that SHA-256.

    Args:
        run: the training's run.
        name: name of the logged model.
        path: the network's file, relative to the repository, or its URL.
        sha256: the file's hash.
        registered: the registered model that gets a new version, see `set_alias`; None for no
            version.

    Raises:
        VSRError: MLflow does not answer or reports an error.
    """
    from mlflow.entities import LoggedModelStatus

    tags = {
        "vsr.model.path": redact(path),
        "vsr.model.sha256": sha256,
        "mlflow.model.isExternal": "true",
    }
    with translate_errors(run.uri), exclusive(run.uri):
        client = connect(run.uri)
        stored_run = client.get_run(run.id)
        if stored_run.data.tags.get("vsr.model.sha256") == sha256:
            return
        model = client.create_logged_model(stored_run.info.experiment_id, name, run.id, tags=tags)
        client.finalize_logged_model(model.model_id, LoggedModelStatus.READY)
        if registered:
            _create_registered_model(client, registered)
            source = f"models:/{model.model_id}"
            version_tags = {**tags, "vsr.model.name": name}
            with _as_default_store(run.uri):
                client.create_model_version(
                    registered, source, run.id, tags=version_tags, model_id=model.model_id
                )
        # These tags mark the steps above as done, so they come last.
        log_texts(client, run.id, {}, {**tags, "vsr.model.id": model.model_id})


def set_alias(registered: str, alias: str, run: Run) -> bool:
    """Point an alias of a registered model at the newest version that `run` has logged.

    Returns:
        Whether there is such a version; otherwise the alias stays as it is.

    Raises:
        VSRError: MLflow does not answer or reports an error.
    """
    with translate_errors(run.uri):
        client = connect(run.uri)
        versions = client.search_model_versions(f"name = '{registered}' and run_id = '{run.id}'")
        newest = max((int(version.version) for version in versions), default=None)
        if newest is not None:
            client.set_registered_model_alias(registered, alias, str(newest))
    return newest is not None


@contextmanager
def _as_default_store(store: str) -> Iterator[None]:
    """Set `MLFLOW_TRACKING_URI` to `store` during the block.

    MLflow's registry looks up a logged model in the default store (`mlflow.db` in the working
    directory), not in its client's store.
    """
    previous = os.environ.get("MLFLOW_TRACKING_URI")
    os.environ["MLFLOW_TRACKING_URI"] = store
    try:
        yield
    finally:
        if previous is None:
            del os.environ["MLFLOW_TRACKING_URI"]
        else:
            os.environ["MLFLOW_TRACKING_URI"] = previous


def _create_registered_model(client: MlflowClient, name: str) -> None:
    """Create a registered model if it is missing."""
    from mlflow.exceptions import MlflowException

    try:
        client.create_registered_model(name)
    except MlflowException as error:
        if error.error_code != "RESOURCE_ALREADY_EXISTS":
            raise

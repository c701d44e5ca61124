"""Logs trained networks as MLflow models, links them to evaluations, and registers them."""

from __future__ import annotations

import json
import logging
import os
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import TYPE_CHECKING

from pipelines import params
from pipelines.runtime.tracking import curve_layout, model_files, projects
from pipelines.runtime.tracking.connection import (
    connect,
    exclusive,
    translate_errors,
    unless_too_large,
)
from pipelines.runtime.tracking.encoding import redact
from pipelines.runtime.tracking.lookup import if_exists
from pipelines.runtime.tracking.runs import Run, log_texts, surviving_deletion
from pipelines.support.disk import digests
from pipelines.support.errors import VSRError
from pipelines.support.patching import with_items
from pipelines.training.saved_network import RECORD

if TYPE_CHECKING:  # importing mlflow takes seconds
    from mlflow import MlflowClient, entities

log = logging.getLogger(__name__)

MAX_BYTES = 500_000_000
"""Larger weights are not uploaded: their model only refers to the file that DVC stores."""

_NAME = "vsr.model.name"
ID = "vsr.model.id"
PATH = "vsr.model.path"
SHA256 = "vsr.model.sha256"
EXTERNAL = "mlflow.model.isExternal"
"""The tag of a model that has no files."""
_VERSIONS = "mlflow.modelVersions"
"""The tag from which a model's page learns of its registered versions."""


def register_model(
    run: Run, name: str, path: str, sha256: str, *, registered: str | None = None
) -> None:
    """Log a trained network as an MLflow model, which becomes an output of its run.

    With `registered`, the network's files are uploaded too. Otherwise the model only refers to
    `path`. Does nothing if the run already has a model with that SHA-256. A failed upload leaves no
    model behind. If the server refuses the files as too large, a warning is printed instead of an
    error.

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
    run.replace_if_deleted()
    _register(run, name, path, sha256, registered)


@surviving_deletion
def _register(run: Run, name: str, path: str, sha256: str, registered: str | None) -> None:
    from mlflow.entities import LoggedModelStatus

    tags = {PATH: redact(path), SHA256: sha256}
    with unless_too_large(f"the model {name}"), translate_errors(run.uri), exclusive(run.uri):
        client = connect(run.uri)
        stored_run = client.get_run(run.id)
        if stored_run.data.tags.get(SHA256) == sha256:
            return
        model_id = _unfinished_model(client, stored_run, name, tags)
        try:
            if registered:
                _upload(client, run, model_id)
        except VSRError:
            with suppress(VSRError), translate_errors(run.uri):  # else the next call reuses it
                client.delete_logged_model(model_id)
            raise
        _link_training(client, stored_run, model_id)
        client.finalize_logged_model(model_id, LoggedModelStatus.READY)
        if registered:
            registered = projects.scoped(client, registered)
            _create_registered_model(client, registered)
            source = f"models:/{model_id}"
            version_tags = {**tags, _NAME: name}
            with as_default_store(run.uri):
                client.create_model_version(
                    registered,
                    source,
                    run.id,
                    tags=version_tags,
                    model_id=model_id,
                    await_creation_for=0,  # it is ready at once, and waiting prints a line
                )
            _name_versions(client, run.id, model_id)
        # These tags mark the steps above as done, so they come last.
        log_texts(client, run.id, {}, {**tags, ID: model_id})


def _name_versions(client: MlflowClient, run_id: str, model_id: str) -> None:
    """Tell a model its registered versions, without which its page says "Not registered".

    MLflow's server does that by itself, but a client that writes to a database does not.
    """
    if _VERSIONS in client.get_logged_model(model_id).tags:
        return
    versions = []
    for version in client.search_model_versions(f"run_id = '{run_id}'"):
        if version.source == f"models:/{model_id}":
            versions.append({"name": version.name, "version": version.version})
    if versions:
        client.set_logged_model_tags(model_id, {_VERSIONS: json.dumps(versions)})


def _unfinished_model(
    client: MlflowClient, run: entities.Run, name: str, tags: dict[str, str]
) -> str:
    """The id of the model that an interrupted `register_model` has left, or else of a new one."""
    experiment, run_id = run.info.experiment_id, run.info.run_id
    for model in client.search_logged_models([experiment], f"source_run_id = '{run_id}'"):
        if tags.items() <= model.tags.items():
            return model.model_id
    return client.create_logged_model(
        experiment, name, run_id, tags={**tags, EXTERNAL: "true"}
    ).model_id


def upload(run: Run, model_id: str) -> bool:
    """Upload the files of a logged model that so far only refers to its weights by their path.

    A model stays such a reference if the workspace lacks the weights with its SHA-256, or they
    exceed `MAX_BYTES`. `run` is the run that logged it.

    Returns:
        Whether the model exists, uploaded or not. A user may have deleted it.

    Raises:
        VSRError: MLflow does not answer or reports an error.
    """
    with translate_errors(run.uri):
        client = connect(run.uri)
        model = if_exists(client.get_logged_model, model_id)
        if model is None:
            return False
        _name_versions(client, run.id, model_id)
        if EXTERNAL in model.tags:
            if not model.params:
                _link_training(client, client.get_run(run.id), model_id)
            with unless_too_large(f"the model {model.name}"):
                _upload(client, run, model_id)
    return True


def _upload(client: MlflowClient, run: Run, model_id: str) -> None:
    with translate_errors(run.uri), as_default_store(run.uri):
        tags = client.get_logged_model(model_id).tags
        weights = params.find().parent / tags[PATH]
        if EXTERNAL not in tags or not weights.is_file():
            return
        if weights.stat().st_size > MAX_BYTES:
            log.warning(
                f"MLflow only refers to {tags[PATH]}, which exceeds {MAX_BYTES / 1e6:g} MB."
            )
        elif digests.sha256(weights) == tags[SHA256]:
            with tempfile.TemporaryDirectory() as folder:
                model_files.write(Path(folder), run.id, model_id)
                for file in (weights, weights.with_name(RECORD), *Path(folder).iterdir()):
                    client.log_model_artifact(model_id, str(file))
            client.delete_logged_model_tag(model_id, EXTERNAL)


@surviving_deletion
def link_evaluation(run: Run, model_id: str, dataset: str) -> None:
    """Link the evaluation `run` to the model that it tested, so the model's page shows its scores.

    `dataset` is the name of the run's input under which the scores are shown, such as
    `data/lr/vid4/bi_x4`. The model does not become an input of the run: MLflow looks for such a
    model only in the run's own experiment, and its page would say "No models found".

    Raises:
        VSRError: MLflow does not answer or reports an error.
    """
    from mlflow.entities import Metric, RunTag

    with translate_errors(run.uri):
        client = connect(run.uri)
        stored = client.get_run(run.id)
        assert stored.inputs is not None
        inputs = {each.dataset.name: each.dataset.digest for each in stored.inputs.dataset_inputs}
        link = {
            "model_id": model_id,
            "dataset_name": dataset,
            "dataset_digest": inputs.get(dataset, "unknown"),
        }
        # With the same time and step, the run itself gets no second point.
        scores = [
            Metric(point.key, point.value, point.timestamp, point.step, **link)
            for point in stored.data.to_proto().metrics
            if not point.key.startswith("cost/") and not point.key.endswith("/lossless_frames")
        ]
        client.log_batch(run.id, metrics=scores, tags=[RunTag(ID, model_id)])


def _link_training(client: MlflowClient, run: entities.Run, model_id: str) -> None:
    """Make a model an output of its training, with that run's params."""
    from mlflow.entities import LoggedModelOutput

    outputs = run.outputs.model_outputs if run.outputs else []
    if all(output.model_id != model_id for output in outputs):
        step = curve_layout.steps_before(run.data.tags) + int(run.data.tags.get("vsr.kept_step", 0))
        client.log_outputs(run.info.run_id, [LoggedModelOutput(model_id, step)])
    if run.data.params:
        client.log_model_params(model_id, run.data.params)


def set_alias(registered: str, alias: str, run: Run) -> bool:
    """Point an alias of a registered model at the newest version that `run` has logged.

    A move is printed.

    Returns:
        Whether there is such a version; otherwise the alias stays as it is.

    Raises:
        VSRError: MLflow does not answer or reports an error.
    """
    with translate_errors(run.uri):
        client = connect(run.uri)
        registered = projects.scoped(client, registered)
        versions = client.search_model_versions(f"name = '{registered}' and run_id = '{run.id}'")
        if not versions:
            return False
        newest = max(versions, key=lambda version: int(version.version))
        before = client.get_registered_model(registered).aliases.get(alias)
        if str(before) == str(newest.version):
            return True
        client.set_registered_model_alias(registered, alias, str(newest.version))
        change = "is set" if before is None else f"moves from {_title(client, registered, before)}"
        title = _title(client, registered, newest.version)
    log.info("MLflow: models:/%s@%s %s to %s.", registered, alias, change, title)
    return True


def delete_alias(store: str, registered: str, alias: str, reason: str) -> None:
    """Remove an alias of a registered model if both exist, and print that with the reason.

    Raises:
        VSRError: MLflow does not answer or reports an error.
    """
    with translate_errors(store):
        client = connect(store)
        registered = projects.scoped(client, registered)
        model = if_exists(client.get_registered_model, registered)
        if model is None or alias not in model.aliases:
            return
        title = _title(client, registered, model.aliases[alias])
        client.delete_registered_model_alias(registered, alias)
    log.info("MLflow: models:/%s@%s is removed from %s: %s.", registered, alias, title, reason)


def _title(client: MlflowClient, registered: str, version: str | int) -> str:
    """Describe a version of a registered model for a message, like `version 3 (basicvsr_bi)`."""
    name = client.get_model_version(registered, str(version)).tags.get(_NAME)
    return f"version {version} ({name})" if name else f"version {version}"


@contextmanager
def as_default_store(store: str) -> Iterator[None]:
    """Set `MLFLOW_TRACKING_URI` to `store` during the block.

    MLflow's registry looks up a logged model in the default store (`mlflow.db` in the working
    directory), not in its client's store.
    """
    with with_items(os.environ, {"MLFLOW_TRACKING_URI": store}):
        yield


def _create_registered_model(client: MlflowClient, name: str) -> None:
    """Create a registered model if it is missing."""
    from mlflow.exceptions import MlflowException

    try:
        client.create_registered_model(name, tags=projects.creation_tags(name))
    except MlflowException as error:
        if error.error_code != "RESOURCE_ALREADY_EXISTS":
            raise

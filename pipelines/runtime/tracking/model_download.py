"""Finds the weights behind a `models:/` URI. Nothing that the model's `MLmodel` names is run."""

from __future__ import annotations

import os
import re
import tempfile
from pathlib import Path

from pipelines import params
from pipelines.runtime.tracking import projects
from pipelines.runtime.tracking.connection import (
    connect,
    preflight,
    sqlite_file,
    translate_errors,
    uri,
)
from pipelines.runtime.tracking.models import EXTERNAL, PATH, SHA256, as_default_store
from pipelines.support.disk import digests, downloads
from pipelines.support.errors import VSRError, unknown
from pipelines.training.saved_network import RECORD, WEIGHTS

_URI = re.compile(
    r"models:/(?:(?P<id>m-\w+)|(?P<name>[^/@']+)(?:@(?P<alias>[^/@]+)|/(?P<version>\d+|latest)))"
)


def weights_of(text: str) -> Path:
    """Return the verified safetensors file of an MLflow model, downloading it to the cache once.

    Args:
        text: `models:/NAME@ALIAS`, `models:/NAME/VERSION` or `models:/MODEL_ID`.

    Raises:
        VSRError: MLflow does not answer, has no such network, or has other bytes than were logged;
            or it has only a reference, and the file is not in the workspace.
    """
    if not (match := _URI.fullmatch(text)):
        raise VSRError(f"{text} names no model: write models:/vsr@ALIAS or models:/vsr/VERSION.")
    store = _store(text)
    with translate_errors(store), as_default_store(store):
        model_id = match["id"] or _model_id(store, match)
        model = connect(store).get_logged_model(model_id) if model_id else None
        if model is None or not {PATH, SHA256} <= model.tags.keys():
            raise VSRError(f"{text} was not logged by vsr: choose a version of the model `vsr`.")
        sha256 = model.tags[SHA256]
        if EXTERNAL in model.tags:
            if _holds(path := params.find().parent / model.tags[PATH], sha256):
                return path
            raise VSRError(
                f"MLflow has only a reference to the weights of {text}: run "
                f"`dvc pull {model.tags[PATH]}` in their workspace, and give that file."
            )
        folder = downloads.cache() / "mlflow" / digests.of_text(model_id + sha256)[:16]
        if not _holds(folder / WEIGHTS, sha256):
            _download(model.artifact_location, store, folder)
    if not _holds(folder / WEIGHTS, sha256):
        raise VSRError(f"the weights of {text} are damaged in MLflow: give the file that DVC has.")
    return folder / WEIGHTS


def _store(text: str) -> str:
    """The URI of the MLflow store, which must exist and answer."""
    known = os.environ.get("MLFLOW_TRACKING_URI") or (params.find().parent / "mlflow.db").is_file()
    if not known or ((file := sqlite_file(uri())) and not file.is_file()):
        raise VSRError(f"{text} is a model in MLflow: set MLFLOW_TRACKING_URI to its server.")
    preflight()
    return uri()


def _model_id(store: str, match: re.Match[str]) -> str:
    """The logged model behind a registered version; empty if it has none."""
    client = connect(store)
    name = projects.scoped(client, match["name"])
    registered = client.get_registered_model(name)
    number = match["version"] or registered.aliases.get(match["alias"])
    if number is None:
        raise unknown(f"alias of the model {name}", match["alias"], registered.aliases)
    if number == "latest":
        number = max((int(version.version) for version in registered.latest_versions), default=1)
    source = _URI.fullmatch(client.get_model_version(name, str(number)).source or "")
    if source is None:
        return ""
    # A promoted version (`copy_model_version`) refers to the version that it was copied from.
    return source["id"] or (_model_id(store, source) if source["version"] else "")


def _download(location: str, store: str, folder: Path) -> None:
    """Download a model's record and then its weights, each under a temporary name."""
    from mlflow.artifacts import download_artifacts

    folder.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=folder) as partial:
        for name in (RECORD, WEIGHTS):
            download_artifacts(f"{location}/{name}", dst_path=partial, tracking_uri=store)
            Path(partial, name).replace(folder / name)


def _holds(path: Path, sha256: str) -> bool:
    """Whether there is a file with this SHA-256 at `path`."""
    return path.is_file() and digests.sha256(path) == sha256

"""Connects to MLflow: the address of its store, its client, and one-sentence error messages."""

from __future__ import annotations

import logging
import os
import re
import shutil
import sqlite3
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from http.client import responses
from pathlib import Path
from typing import TYPE_CHECKING

import filelock

from pipelines import params
from pipelines.runtime import experiments
from pipelines.runtime.tracking import database_file, projects
from pipelines.runtime.tracking.encoding import redact
from pipelines.support.errors import VSRError

if TYPE_CHECKING:  # importing mlflow takes seconds
    from mlflow import MlflowClient

log = logging.getLogger(__name__)


# By default, MLflow retries an unreachable server for many minutes, and sends telemetry.
os.environ.setdefault("MLFLOW_HTTP_REQUEST_MAX_RETRIES", "3")
os.environ.setdefault("MLFLOW_HTTP_REQUEST_BACKOFF_FACTOR", "1")
os.environ.setdefault("MLFLOW_HTTP_REQUEST_TIMEOUT", "30")
os.environ.setdefault("MLFLOW_DISABLE_TELEMETRY", "true")
os.environ.setdefault("MLFLOW_ENABLE_ARTIFACTS_PROGRESS_BAR", "false")
# With a server, links would follow a stage's result, which must be its last line.
os.environ.setdefault("MLFLOW_SUPPRESS_PRINTING_URL_TO_STDOUT", "true")
# By default, a client downloads from the server's bucket directly, which it may not reach.
os.environ.setdefault("MLFLOW_ENABLE_PROXY_MULTIPART_DOWNLOAD", "false")
# For `vsr ui`: the server would start eight processes for server-side jobs, which vsr never uses.
os.environ.setdefault("MLFLOW_SERVER_ENABLE_JOB_EXECUTION", "false")

OLDEST_SERVER = 3
"""The oldest major version of an MLflow server that works. Earlier ones have no logged models."""

_PREFLIGHT_SECONDS = "5"
_EXPERIMENT_TAGS = {"mlflow.experimentKind": "custom_model_development"}
"""Makes MLflow open an experiment on its runs and charts, not on the pages for language models."""

_HTTP_STATUS = re.compile(r"error code (\d{3}) |too many (\d{3}) error|^(\d{3}) \w+ Error")
"""Finds the status in the messages of MLflow, urllib3 and requests; their exceptions lack it."""

_DISK_FULL = re.compile("database or disk is full|No space left on device|Disk quota exceeded")

_LOGIN = "set MLFLOW_TRACKING_USERNAME and MLFLOW_TRACKING_PASSWORD, or MLFLOW_TRACKING_TOKEN"
_HTTP_ADVICE = {
    401: _LOGIN,
    403: f"add this host name to the server's --allowed-hosts, or {_LOGIN}",
    404: "check the path in MLFLOW_TRACKING_URI",
    413: "raise the proxy's limit on uploads (nginx: client_max_body_size)",
    502: "start the MLflow server behind the proxy",
}


class UploadTooLarge(VSRError):
    """The server or its proxy refuses a request for its size, so repeating it would not help."""


def uri() -> str:
    """The URI of the MLflow store: `MLFLOW_TRACKING_URI`, else the SQLite file beside params.yaml.

    It does not depend on the working directory, so workers can use it too. DVC's temporary copy of
    a workspace uses the store of the original.

    Raises:
        VSRError: the path of the workspace contains characters that are special in a URI.
    """
    configured = os.environ.get("MLFLOW_TRACKING_URI")
    if configured:
        path = sqlite_file(configured)
        return f"sqlite:///{path}" if path else configured
    path = (experiments.original(params.workspace()) / "mlflow.db").resolve()
    if special := re.search(r"\?|%[0-9A-Fa-f]{2}", str(path)):
        raise VSRError(
            f"MLflow cannot store runs in {path}, because {special[0]!r} has a special meaning in "
            "an address: rename the folder, or set "
            "MLFLOW_TRACKING_URI to another file, e.g. sqlite:////home/me/mlflow.db."
        )
    return f"sqlite:///{path}"


def preflight() -> None:
    """Check before any work starts that MLflow can store runs; create its SQLite file if missing.

    Raises:
        VSRError: the server of `MLFLOW_TRACKING_URI` does not answer within seconds or rejects
            the request, it is too old, or the database cannot be used.
    """
    store = uri()
    check_server_version()
    defaults = {
        name: os.environ[name]
        for name in ("MLFLOW_HTTP_REQUEST_MAX_RETRIES", "MLFLOW_HTTP_REQUEST_TIMEOUT")
    }
    os.environ.update(
        MLFLOW_HTTP_REQUEST_MAX_RETRIES="0", MLFLOW_HTTP_REQUEST_TIMEOUT=_PREFLIGHT_SECONDS
    )
    try:
        with translate_errors(store), exclusive(store):
            connect(store, create=True).search_experiments(max_results=1)
    finally:
        os.environ.update(defaults)


def check_server_version() -> None:
    """Refuse a server that is too old. One that does not tell its version is left to `preflight`.

    Raises:
        VSRError: the server of `MLFLOW_TRACKING_URI` is older than `OLDEST_SERVER`.
    """
    store = os.environ.get("MLFLOW_TRACKING_URI", "")
    if not store.startswith(("http://", "https://")):
        return
    import mlflow
    from mlflow.exceptions import MlflowException
    from mlflow.utils.credentials import get_default_host_creds
    from mlflow.utils.rest_utils import http_request

    try:
        login = get_default_host_creds(store)
        answer = http_request(
            login, "/version", "GET", max_retries=0, timeout=int(_PREFLIGHT_SECONDS)
        )
    except MlflowException:
        return
    version = re.fullmatch(r"(\d+)\.\d+\S*", answer.text.strip())
    if answer.ok and version and int(version[1]) < OLDEST_SERVER:
        raise VSRError(
            f"the server at MLFLOW_TRACKING_URI={redact(store)} has MLflow {version[0]}, which "
            f"cannot store the models of MLflow {mlflow.__version__} here: upgrade it to version "
            f"{OLDEST_SERVER}, or unset MLFLOW_TRACKING_URI to store runs in a local file."
        )


def connect(store: str, *, create: bool = False) -> MlflowClient:
    """Return an MLflow client for a store.

    Args:
        store: the store's URI, see `uri`.
        create: create the SQLite file if it is missing; call this inside `exclusive`.

    Raises:
        VSRError: the SQLite file is missing and `create` is not set, or it cannot be upgraded or
            adapted to a moved workspace.
    """
    path = sqlite_file(store)
    if path and not create and not path.exists():
        raise VSRError(
            f"the MLflow database {path} is not on this machine: to work on several machines, "
            "start a server (`mlflow server`) and set MLFLOW_TRACKING_URI to its address."
        )
    from mlflow import MlflowClient

    for noisy in ("alembic", "mlflow.store.db.utils"):
        logging.getLogger(noisy).setLevel(logging.WARNING)
    logging.getLogger("mlflow.store.db.utils").addFilter(_has_no_traceback)
    if path and create and not path.exists():
        database_file.create(path)
    client = database_file.open_upgraded(path) if path else MlflowClient(store, store)
    if path and create:
        database_file.relocate_artifacts(client, path)
    return client


def _has_no_traceback(record: logging.LogRecord) -> bool:
    """Filter out the database errors that MLflow logs and then raises, which vsr reports itself."""
    return not record.exc_info


def experiment_id(
    client: MlflowClient, store: str, name: str, tags: Mapping[str, str] | None = None
) -> str:
    """Return the id of an MLflow experiment, creating it if it is missing or deleted.

    Call this inside `exclusive`.

    Args:
        name: the experiment's name in the store, see `projects.scoped`.
        tags: the tags that a new experiment gets; by default `projects.creation_tags` of the
            current workspace.
    """
    from mlflow.exceptions import MlflowException

    experiment = client.get_experiment_by_name(name)
    if experiment is not None and experiment.lifecycle_stage != "deleted":
        return str(experiment.experiment_id)
    path = sqlite_file(store)
    location = database_file.artifacts(path, name) if path else None  # a server chooses its own
    all_tags = {**_EXPERIMENT_TAGS, **(tags or projects.creation_tags(name))}
    try:
        if experiment is not None:
            _free_name(client, experiment.experiment_id, name)
        return client.create_experiment(name, artifact_location=location, tags=all_tags)
    except MlflowException:  # another client of the server may have created it meanwhile
        experiment = client.get_experiment_by_name(name)
        if experiment is None or experiment.lifecycle_stage == "deleted":
            raise
        return str(experiment.experiment_id)


def _free_name(client: MlflowClient, deleted_id: str, name: str) -> None:
    """Rename a deleted experiment, because MLflow reserves its name until `mlflow gc` runs."""
    new_name = f"{name} (deleted, {deleted_id})"
    client.restore_experiment(deleted_id)  # only an active experiment can be renamed
    try:
        client.rename_experiment(deleted_id, new_name)
    finally:
        client.delete_experiment(deleted_id)
    log.warning(
        "MLflow's experiment %s was deleted, so a new one takes its name. The old one stays among "
        "the deleted experiments, as %r.",
        name,
        new_name,
    )


@contextmanager
def exclusive(store: str) -> Iterator[None]:
    """Lock a SQLite store against other processes during the block; do nothing for a server.

    MLflow has race conditions when it creates tables, experiments or runs.
    """
    path = sqlite_file(store)
    if path is None:
        yield
        return
    path.parent.mkdir(parents=True, exist_ok=True)
    with filelock.FileLock(f"{path}.lock"):
        yield


@contextmanager
def translate_errors(store: str) -> Iterator[None]:
    """Turn the exceptions of MLflow and its libraries into a `VSRError`."""
    from mlflow.exceptions import MlflowException
    from requests import RequestException
    from sqlalchemy.exc import SQLAlchemyError

    try:
        yield
    except (MlflowException, RequestException, SQLAlchemyError, sqlite3.Error, OSError) as error:
        reason = redact(" ".join(str(error).split()))
        if _is_disk_full(store, reason):
            raise VSRError(
                f"the disk of MLflow's store {redact(store)} is full: free some space, then run "
                "the command again; finished work is kept."
            ) from error
        if status := _HTTP_STATUS.search(reason):
            raise _http_error(store, int(status[status.lastindex or 0])) from error
        unreachable = "Max retries exceeded" in reason or isinstance(error, RequestException)
        if unreachable and sqlite_file(store) is None:
            raise VSRError(
                f"no MLflow server answers at MLFLOW_TRACKING_URI={redact(store)}: start it, "
                "or unset MLFLOW_TRACKING_URI to store runs in a local file, "
                "then run the command again; finished work is kept."
            ) from error
        raise VSRError(f"MLflow at {redact(store)} reports an error: {reason[:300]}") from error


def _is_disk_full(store: str, reason: str) -> bool:
    """Whether an error with the message `reason` comes from a full disk."""
    path = sqlite_file(store)
    if path and "disk I/O error" in reason:  # what SQLite says if it cannot begin its journal
        return shutil.disk_usage(path.parent).free < 2**20
    return bool(_DISK_FULL.search(reason))


def is_refusal(error: VSRError) -> bool:
    """Whether MLflow rejected a request in the way it does for a deleted run or experiment.

    `error` comes from `translate_errors`. Other invalid requests get the same error codes, so the
    caller must still check whether the run exists.
    """
    code = getattr(error.__cause__, "error_code", None)
    return code in ("INVALID_PARAMETER_VALUE", "RESOURCE_DOES_NOT_EXIST")


def _http_error(store: str, status: int) -> VSRError:
    kind = UploadTooLarge if status == 413 else VSRError
    return kind(
        f"MLflow at {redact(store)} answers with HTTP {status} ({responses.get(status, 'unknown')}): "
        f"{_HTTP_ADVICE.get(status, 'see the logs of the server and of its proxy')}; finished work "
        "is kept."
    )


@contextmanager
def unless_too_large(what: str) -> Iterator[None]:
    """Skip the rest of the block with a warning if the server refuses an upload as too large.

    No result depends on an upload. `what` names it in the warning, such as "the model tiny".
    """
    try:
        yield
    except UploadTooLarge as error:
        log.warning(f"warning: {what} was not uploaded. {error}")


def sqlite_file(store: str) -> Path | None:
    """The absolute path in a `sqlite:///` URI, or None for any other store."""
    return (
        Path(store.removeprefix("sqlite:///")).resolve() if store.startswith("sqlite:///") else None
    )

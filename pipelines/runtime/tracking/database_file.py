"""MLflow's SQLite file: creates it, upgrades it, and adapts it to a moved workspace."""

from __future__ import annotations

import logging
import os
import sqlite3
import subprocess
import sys
import tempfile
from contextlib import closing
from pathlib import Path
from typing import TYPE_CHECKING

import filelock

from pipelines.runtime.tracking.lookup import all_pages
from pipelines.support.errors import VSRError

if TYPE_CHECKING:  # importing mlflow takes seconds
    from mlflow import MlflowClient

log = logging.getLogger(__name__)

KNOWN_SCHEMA = "3.19.0"
"""The version of MLflow whose tables `relocate_artifacts` was tested with."""


def create(path: Path) -> None:
    """Create MLflow's SQLite file under a temporary name, then rename it.

    MLflow cannot open a database whose creation was interrupted.
    """
    partial = path.with_name(f".{path.name}.partial")
    for file in path.parent.glob(f"{partial.name}*"):  # with its journal
        file.unlink()
    _open(partial).search_experiments(max_results=1)
    os.replace(partial, path)


def open_upgraded(path: Path) -> MlflowClient:
    """Return a client for the file, after upgrading its tables if an earlier MLflow made them.

    Raises:
        VSRError: the upgrade fails, in which case the file is unchanged.
    """
    if client := _open_if_current(path):
        return client
    with filelock.FileLock(f"{path}.upgrade.lock"):
        if client := _open_if_current(path):  # another process has upgraded it meanwhile
            return client
        _upgrade(path)
    return _open(path)


def _open(path: Path) -> MlflowClient:
    from mlflow import MlflowClient

    return MlflowClient(f"sqlite:///{path}", f"sqlite:///{path}")


def _open_if_current(path: Path) -> MlflowClient | None:
    """A client for the file, or None if its tables are those of another version of MLflow."""
    from mlflow.exceptions import MlflowException

    try:
        return _open(path)
    except MlflowException as error:
        if "out-of-date database schema" in str(error):
            return None
        raise


def _upgrade(path: Path) -> None:
    """Upgrade the tables, and keep the former file, which an earlier MLflow can still open.

    MLflow's upgrade is no transaction, so it runs on a copy.
    """
    import mlflow

    former = path.with_name(f"{path.name}.before-{mlflow.__version__}")
    with tempfile.TemporaryDirectory(prefix=f"{path.name}.upgrading-", dir=path.parent) as folder:
        upgraded = Path(folder, path.name)
        _copy(path, upgraded)
        command = [sys.executable, "-P", "-m", "mlflow", "db", "upgrade", f"sqlite:///{upgraded}"]
        ended = subprocess.run(command, capture_output=True, text=True)
        if ended.returncode:
            reason = ended.stderr.strip().rpartition("\n")[2]
            raise VSRError(
                f"MLflow {mlflow.__version__} cannot upgrade {path} ({reason}): if a later MLflow "
                "has written it, set MLFLOW_TRACKING_URI to a server of that version."
            )
        _copy(path, former)
        _copy(upgraded, path)
    log.info(
        f"{path} is upgraded to MLflow {mlflow.__version__}; {former.name} is the former file."
    )


def _copy(source: Path, target: Path) -> None:
    """Copy a database in one transaction, which is safe while other processes have either open."""
    with closing(sqlite3.connect(source)) as read, closing(sqlite3.connect(target)) as written:
        read.backup(written)


def relocate_artifacts(client: MlflowClient, path: Path) -> None:
    """Update the artifact locations in the database if the workspace was moved.

    MLflow has no API to change them, so this writes to its tables, but only under `KNOWN_SCHEMA`.

    Raises:
        VSRError: the workspace was moved, and MLflow has another version.
    """
    import mlflow
    from mlflow.entities import ViewType

    moved = {}
    for experiment in all_pages(client.search_experiments, ViewType.ALL):
        location = experiment.artifact_location
        ending = artifacts(Path("/mlflow.db"), experiment.name).removeprefix("file://")
        ours = location.startswith("file:") and location.endswith(ending)
        if ours and location != (current := artifacts(path, experiment.name)):
            moved[location] = current
    if not moved:
        return
    if mlflow.__version__ != KNOWN_SCHEMA:
        raise VSRError(
            f"{path} was moved and still names {min(moved)}, which cannot be changed under MLflow "
            f"{mlflow.__version__}: install mlflow=={KNOWN_SCHEMA}, move the workspace back, or set "
            "MLFLOW_TRACKING_URI to another store."
        )
    with closing(sqlite3.connect(path, timeout=20)) as database, database:
        for location, current in moved.items():
            for table, column in (
                ("experiments", "artifact_location"),
                ("runs", "artifact_uri"),
                ("logged_models", "artifact_location"),
                ("model_versions", "storage_location"),
            ):
                database.execute(
                    f"UPDATE {table} SET {column} = ? || substr({column}, ?) "
                    f"WHERE substr({column}, 1, ?) = ?",
                    (current, len(location) + 1, len(location), location),
                )


def artifacts(path: Path, experiment: str) -> str:
    """The `file:` URI of an experiment's artifact folder, in `mlruns` beside the SQLite file."""
    return (path.parent / "mlruns" / experiment).as_uri()

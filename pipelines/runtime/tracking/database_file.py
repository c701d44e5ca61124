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
"""The version of MLflow whose tables this module was tested with."""

_REVISION = "a8f7c2d654e9"
"""What the table `alembic_version` of that version holds."""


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
    if _is_of_another_version(path):
        with filelock.FileLock(f"{path}.upgrade.lock"):
            if _is_of_another_version(path):  # or another process has upgraded it meanwhile
                _upgrade(path)
    return _open(path)


def _open(path: Path) -> MlflowClient:
    from mlflow import MlflowClient

    return MlflowClient(f"sqlite:///{path}", f"sqlite:///{path}")


def _is_of_another_version(path: Path) -> bool:
    """Whether the file has MLflow's tables, but not those of `KNOWN_SCHEMA`, which is installed."""
    import mlflow

    with closing(sqlite3.connect(path, timeout=20)) as database:
        if not database.execute("PRAGMA table_info(alembic_version)").fetchall():
            return False
        revisions = database.execute("SELECT version_num FROM alembic_version").fetchall()
    return mlflow.__version__ == KNOWN_SCHEMA and revisions != [(_REVISION,)]


def _upgrade(path: Path) -> None:
    """Upgrade the tables, and keep the former file, which an earlier MLflow can still open.

    MLflow would upgrade the file in place, and an interruption would damage it. So this works on
    a copy.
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

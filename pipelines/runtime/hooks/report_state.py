"""Makes `dvc repro` write the report again when DVC would see no reason to.

That is needed in three cases. An edit can outdate a result, or make it current again, while its
file stays the same. Viewers' votes can arrive, and DVC cannot watch the folder `votes`, because it
need not exist. And MLflow, which the stage `report` updates, can be behind: its database may be new
or have lost runs, or its aliases may be wrong after a change of branch, a merge or `dvc exp apply`.
"""

from __future__ import annotations

import json
import logging
import os
import sqlite3
import time
from collections.abc import Collection, Mapping
from contextlib import closing, suppress
from pathlib import Path

from pipelines.runtime import branches
from pipelines.support import layout
from pipelines.support.checkout import PROJECT, VOTES
from pipelines.support.disk import atomic, digests
from pipelines.support.errors import VSRError

log = logging.getLogger(__name__)

_STATE = Path(".vsr", "reported.json")


def invalidate(root: Path) -> None:
    """Make DVC rerun the stage `report`, by adding a stray file to its output folder."""
    if (root / layout.REPORT).is_dir():
        (root / layout.REPORT / "stale").touch()


def refresh(root: Path, pulled_too: bool = False) -> None:
    """Make DVC rerun the stage `report` if one of this module's causes applies.

    With `pulled_too`, a report that this workspace did not make is rerun as well, because this
    workspace's MLflow store may lack its runs.
    """
    state = {}
    with suppress(OSError, ValueError):
        state = json.loads((root / _STATE).read_bytes())
    has_runs = _has_runs(root, state.get("runs", []))
    changed = state["inputs"] != inputs(root) if state else pulled_too or (root / VOTES).is_dir()
    if (
        changed
        or _is_unreported(root, state)
        or not has_runs
        or (root / layout.REPORT / "outdated.csv").is_file()
    ):
        invalidate(root)


def inputs(root: Path) -> dict[str, str]:
    """The digests of the votes and of the project's name."""
    files = [*digests.files_below(root / VOTES), *root.glob(PROJECT.name)]
    return {str(file.relative_to(root)): digests.sha256(file) for file in files}


def note(root: Path, read: dict[str, str], runs: Collection[str]) -> None:
    """Record the `inputs` that the report has read, and the ids of its results' MLflow runs."""
    state = {"inputs": read, "runs": sorted(runs), "reported": _subject(root)}
    atomic.write(root / _STATE, json.dumps(state).encode())


def _subject(root: Path) -> dict[str, str]:
    """What MLflow's aliases depend on: the git branch, and a digest of the report's scores."""
    scores = root / layout.REPORT / "dvc" / "scores.json"
    digest = digests.sha256(scores) if scores.is_file() else ""
    return {"branch": branches.current(root).name, "scores": digest}


def _is_unreported(root: Path, state: Mapping[str, object]) -> bool:
    """Whether the git branch or the scores have changed since the report last updated MLflow."""
    return bool(state) and state.get("reported") != _subject(root)


def _has_runs(root: Path, runs: list[str]) -> bool:
    """Whether MLflow's store still has all these runs. True if its server does not answer."""
    uri = os.environ.get("MLFLOW_TRACKING_URI") or "sqlite:///mlflow.db"
    if uri.startswith("sqlite:///"):
        return _runs_in(root / uri.removeprefix("sqlite:///")).issuperset(runs)
    from pipelines.runtime.tracking import runs as tracked_runs

    try:
        return not runs or tracked_runs.all_exist(runs)
    except VSRError as error:
        log.warning("MLflow may lack results: %s", error)
        return True


def _runs_in(file: Path) -> set[str]:
    """Read the runs of a SQLite store without MLflow's slow import; set a damaged store aside."""
    if not file.is_file():
        return set()
    with closing(sqlite3.connect(file, timeout=60)) as database:
        try:
            if database.execute("PRAGMA quick_check(1)").fetchone() == ("ok",):
                query = "SELECT run_uuid FROM runs WHERE lifecycle_stage = 'active'"
                return {run for (run,) in database.execute(query)}
        except sqlite3.DatabaseError as error:
            if error.sqlite_errorname not in ("SQLITE_CORRUPT", "SQLITE_NOTADB"):
                return set()  # the stage reports it
    kept = file.rename(f"{file}.damaged-{time.strftime('%Y%m%d-%H%M%S')}")
    log.warning(
        "MLflow's store was damaged: it is kept as %s, and a new one gets the results.", kept
    )
    return set()

"""Keeps the results, checkpoints and runs of a `ray job submit --working-dir` beyond its folder.

Ray unpacks a workspace into a temporary folder, and into another one after any edit. Every `dvc`
command imports this module, so its slow imports are inside the functions.
"""

from __future__ import annotations

import logging
import os
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from pipelines.runtime import experiments
from pipelines.support import layout, settings
from pipelines.support.errors import VSRError
from pipelines.support.patching import with_items

log = logging.getLogger(__name__)

_UNPACKED = "working_dir_files"
"""The folder in which Ray unpacks the `working_dir` of every job."""

_STORE = "MLFLOW_TRACKING_URI"


def must_push(root: Path) -> bool:
    """Whether Ray will delete the workspace `root`, so that only uploaded results last.

    Raises:
        VSRError: it will, and there is no default DVC remote to upload them to.
    """
    if not _is_unpacked(root):
        return False
    from pipelines.runtime.storage import remote

    with remote.open_repo(root) as repo:
        has_remote = "remote" in repo.config["core"]
    if not has_remote:
        raise VSRError(
            "Ray deletes this job's folder when it ends, and the workspace has no DVC remote for "
            "the results: run `dvc remote add --default NAME URL`, and submit the job again."
        )
    return True


def refuse_plain_dvc(root: Path) -> None:
    """Raise `VSRError` if Ray will delete the workspace `root` with what DVC alone computes there."""
    if _is_unpacked(root):
        raise VSRError(
            "Ray deletes this job's folder when it ends, and DVC alone uploads no result: submit "
            "`vsr repro` instead, which takes the same stages as targets."
        )


def _is_unpacked(root: Path) -> bool:
    return _UNPACKED in root.parts and not experiments.is_copy(root)


@contextmanager
def outlasting(root: Path, push: bool) -> Iterator[None]:
    """If Ray has unpacked the workspace `root`, keep checkpoints and runs in `VSR_JOBS`.

    `VSR_CHECKPOINTS` and `MLFLOW_TRACKING_URI` take precedence.

    Args:
        push: whether the block uploads its results. After it, the checkpoints of the finished
            trainings are then deleted.
    """
    if not _is_unpacked(root):
        yield
        return
    home = Path(settings.JOBS.get()).expanduser().resolve()
    checkpoints = home / "checkpoints"
    defaults = {settings.CHECKPOINTS.name: str(checkpoints), _STORE: f"sqlite:///{home}/mlflow.db"}
    unset = {name: value for name, value in defaults.items() if not os.environ.get(name)}
    if _STORE in unset:
        log.warning(f"note: {_STORE} is not set, so the runs go to {home}/mlflow.db on this node.")
    with with_items(os.environ, unset):
        yield
    if push:
        from pipelines.training import saved_network

        for record in root.glob(f"{layout.TRAINED}/[!.]*/{saved_network.RECORD}"):
            if run_key := saved_network.read(record.parent).get("run_key"):
                shutil.rmtree(checkpoints / Path(run_key).name, ignore_errors=True)

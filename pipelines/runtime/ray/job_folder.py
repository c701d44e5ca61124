"""Keeps checkpoints and MLflow's runs of a `ray job submit --working-dir` outside its folder.

Ray unpacks a workspace into a temporary folder, and into another one after any edit.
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
from pipelines.support.patching import with_items
from pipelines.training import saved_network

log = logging.getLogger(__name__)

_UNPACKED = "working_dir_files"
"""The folder in which Ray unpacks the `working_dir` of every job."""

_STORE = "MLFLOW_TRACKING_URI"


@contextmanager
def outlasting(root: Path, push: bool) -> Iterator[None]:
    """If Ray has unpacked the workspace `root`, keep checkpoints and runs in `VSR_JOBS`.

    `VSR_CHECKPOINTS` and `MLFLOW_TRACKING_URI` take precedence.

    Args:
        push: whether the block uploads its results. After it, the checkpoints of the finished
            trainings are then deleted.
    """
    if _UNPACKED not in root.parts or experiments.is_copy(root):
        yield
        return
    home = Path(settings.JOBS.get()).expanduser().resolve()
    checkpoints = home / "checkpoints"
    defaults = {settings.CHECKPOINTS.name: str(checkpoints), _STORE: f"sqlite:///{home}/mlflow.db"}
    unset = {name: value for name, value in defaults.items() if not os.environ.get(name)}
    if _STORE in unset:
        log.warning(f"note: {_STORE} is not set, so the runs go to {home}/mlflow.db on this node.")
    if not push:
        log.warning("warning: Ray will delete this job's folder: add --push to keep the results.")
    with with_items(os.environ, unset):
        yield
    if push:
        for record in root.glob(f"{layout.TRAINED}/[!.]*/{saved_network.RECORD}"):
            if run_key := saved_network.read(record.parent).get("run_key"):
                shutil.rmtree(checkpoints / Path(run_key).name, ignore_errors=True)

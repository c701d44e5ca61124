"""Lets parallel stages read their definitions without waiting for DVC's lock."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

from pipelines.runtime import shortcuts

if TYPE_CHECKING:
    from dvc.stage import PipelineStage


def defined_stage(name: str, root: Path) -> PipelineStage:
    """Load a DVC stage from dvc.yaml, possibly without its dvc.lock entry (slow to read)."""
    from dvc.repo import Repo

    if not shortcuts.enabled("dvc"):
        repo = Repo(str(root), _wait_for_lock=True)
        with repo.lock:  # the DVC of a parallel stage writes dvc.lock in place
            return repo.stage.load_one(str(root / "dvc.yaml"), name)
    from dvc.dvcfile import ProjectFile

    from pipelines.runtime.shortcuts import dvc_params
    from pipelines.runtime.storage.integrity import repository

    dvc_params.install()
    pipeline = ProjectFile(repository(root), str(root / "dvc.yaml"))
    pipeline.lockfile_contents = {}
    return pipeline.stages[name]

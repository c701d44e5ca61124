"""Keeps DVC from reading the same files again and again."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from functools import lru_cache, partial
from pathlib import Path
from typing import TYPE_CHECKING

from pipelines.runtime import shortcuts
from pipelines.support.patching import with_items

if TYPE_CHECKING:
    from dvc.stage import PipelineStage


@contextmanager
def cached_params() -> Iterator[None]:
    """Within the block, make DVC cache parsed YAML params files by their text.

    By default DVC parses the file whenever it needs a value.
    """
    if not shortcuts.enabled("dvc"):
        yield
        return
    from dvc.utils.serialize import LOADERS, _common

    with with_items(LOADERS, {".yaml": partial(_common._load_data, parser=_parse)}):
        yield


@lru_cache(maxsize=8)
def _parse(text: str, path: str) -> object:
    from dvc.utils.serialize import parse_yaml

    return parse_yaml(text, path)


def defined_stage(name: str, root: Path) -> PipelineStage:
    """Load a DVC stage from dvc.yaml, possibly without its dvc.lock entry (slow to read)."""
    from dvc.repo import Repo

    if not shortcuts.enabled("dvc"):
        repo = Repo(str(root), _wait_for_lock=True)
        with repo.lock:  # the DVC of a parallel stage writes dvc.lock in place
            return repo.stage.load_one(str(root / "dvc.yaml"), name)
    from dvc.dvcfile import ProjectFile

    from pipelines.runtime.dvc.integrity import repository

    pipeline = ProjectFile(repository(root), str(root / "dvc.yaml"))
    pipeline.lockfile_contents = {}
    return pipeline.stages[name]

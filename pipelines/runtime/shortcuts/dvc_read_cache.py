"""Keeps DVC from reading the same files again and again."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import contextmanager, nullcontext
from functools import lru_cache, partial
from pathlib import Path
from typing import TYPE_CHECKING
from unittest.mock import patch

from pipelines.runtime import shortcuts

if TYPE_CHECKING:
    from dvc.repo import Repo
    from dvc.stage import PipelineStage
    from dvc_data.hashfile.hash_info import HashInfo


@contextmanager
def cached_params() -> Iterator[None]:
    """Within the block, make DVC cache parsed YAML params files by their text.

    By default DVC parses the file whenever it needs a value.
    """
    if not shortcuts.enabled("dvc"):
        yield
        return
    from dvc.utils.serialize import LOADERS, _common

    with patch.dict(LOADERS, {".yaml": partial(_common._load_data, parser=_parse)}):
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

    pipeline = ProjectFile(Repo(str(root)), str(root / "dvc.yaml"))
    pipeline.lockfile_contents = {}
    return pipeline.stages[name]


@contextmanager
def read_at_once(repo: Repo, stages: Iterable[PipelineStage]) -> Iterator[None]:
    """Within the block, make DVC lock, hash and parse each file once for all `stages`.

    By default it locks and hashes the files, and reads params.yaml, again for every stage.
    """
    if not shortcuts.enabled("dvc"):
        yield
        return
    from dvc import rwlock
    from dvc.output import Output

    original_get_hash = Output.get_hash
    hashes: dict[tuple[str, str], HashInfo] = {}

    def get_hash(output: Output) -> HashInfo:
        key = output.protocol, output.fs_path
        if key not in hashes:
            hashes[key] = original_get_hash(output)
        return hashes[key]

    files = {
        file.fs_path
        for stage in stages
        for file in (*stage.deps, *stage.outs)
        if file.protocol == "local"
    }
    with (
        rwlock.rwlock(
            repo.tmp_dir,
            repo.fs,
            "vsr repro",
            [*files],
            [],
            repo.config["core"].get("hardlink_lock", False),
        ),
        patch.object(rwlock, "rwlock", lambda *paths: nullcontext()),
        patch.object(Output, "get_hash", get_hash),
        cached_params(),
    ):
        yield

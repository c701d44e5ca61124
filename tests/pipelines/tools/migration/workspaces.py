"""Unpacks and migrates the workspaces that the releases made (tests/released/workspaces)."""

from __future__ import annotations

import importlib
import tarfile
from contextlib import ExitStack, chdir, closing
from functools import cache
from pathlib import Path
from unittest.mock import DEFAULT, patch

from pipelines import params
from pipelines.graph.registry import kind_of
from pipelines.runtime.dvc import lockfile
from pipelines.runtime.dvc.stage_graph import StageGraph
from pipelines.tools import migration
from pipelines.tools.migration import lock_update
from pipelines.workspace import yaml_editor
from tests.support import stage_stubs

ARCHIVES = Path(__file__).parents[3] / "released" / "workspaces"

with_shipped = cache(yaml_editor.with_shipped)
"""It takes seconds, and gives the same text for every copy of a workspace."""


def unpack(release: str, folder: Path) -> Path:
    with tarfile.open(ARCHIVES / f"{release}.tar.xz") as archive:
        archive.extractall(folder / release, filter="data")
    return folder / release


def edit(path: Path, old: str, new: str) -> None:
    assert old in path.read_text()
    path.write_text(path.read_text().replace(old, new))


def migrate(root: Path, dry: bool = False, in_processes: bool = False) -> str:
    """Migrate, and return what the user is told. Its stages run here, unless `in_processes`."""
    lines: list[str] = []
    with ExitStack() as stack:
        if not in_processes:
            stack.enter_context(patch.object(lock_update, "_reproduce", reproduce))
        migration.migrate(root, lines.append, dry=dry)
    return "\n".join(lines)


def reproduce(root: Path, stages: list[str]) -> None:
    """`dvc repro --single-item` within this process, which spares the imports of all the others."""
    from dvc.repo import Repo

    with (
        chdir(root),
        patch("dvc.stage.run.cmd_run", lambda stage, **_: run_stage(root, stage.name)),
        Repo(str(root)) as repo,
    ):
        repo.reproduce(stages, single_item=True)


def run_stage(root: Path, name: str) -> None:
    """Do the work of a stage that needs no work folder."""
    module = importlib.import_module(f"stages.{kind_of(name).module}")
    with (
        patch.multiple(module, ROOT=root, begin=DEFAULT, end=DEFAULT, create=True),
        patch("stages.excerpts.ROOT", root),
    ):
        module.run(stage_stubs.job(name, root, params.load(root / "params.yaml")))


def contents(root: Path) -> dict[Path, bytes]:
    return {file.relative_to(root): file.read_bytes() for file in root.rglob("*") if file.is_file()}


def changed(root: Path) -> set[str]:
    """The stages in dvc.lock that DVC would run again, except those on which nothing depends."""
    with closing(StageGraph(root)) as graph:
        return graph.changed(lockfile.read(root).keys() & graph.needs.keys() - {"code", "report"})

"""Locates the running code and the workspace, and checks that they belong together."""

from __future__ import annotations

import os
import re
from pathlib import Path

from pipelines.support import settings
from pipelines.support.errors import VSRError

RELEASE = "0.12"
"""This release. dvc.yaml passes it to the stage `code`, so that dvc.lock records it too."""

CODE = Path(__file__).resolve().parents[2]
"""The folder that contains `models`, `pipelines` and `stages`: a checkout, or site-packages."""

_IN_WHEEL = CODE / "pipelines" / "shipped"

INSTALLED = _IN_WHEEL.is_dir()
"""Whether the code was installed from a wheel rather than run from a checkout."""

SHIPPED = _IN_WHEEL if INSTALLED else CODE
"""The folder with the shipped params.yaml, dvc.yaml, recipes and studies.

pyproject.toml copies them into the wheel.
"""

PLAIN, SAFE = "python -m", "python -P -m"
"""The commands that run a module in a checkout and in any other workspace.

-P keeps the user's own folders `models` and `stages` from being imported.
"""

CELLS = Path("cells.json")
"""The generated file of a workspace that dvc.yaml takes its stages from."""

PROJECT = Path(".vsr-project")
"""The file with the name that tells a workspace's project from others in MLflow."""

VOTES = Path("votes")
"""The folder of a workspace with the votes of viewers."""

NETWORKS = Path("networks")
"""The folder of a workspace with the user's own networks."""

COPIES = Path(".dvc", "tmp", "exps")
"""The folder of a workspace in which DVC makes a temporary copy of it for an experiment."""


def workspace_here() -> Path | None:
    """Find the workspace that contains the working directory, or return None.

    An unrelated DVC project, whose stages run other commands, does not count.
    """
    here = Path.cwd()
    for folder in (here, *here.parents):
        graph = folder / "dvc.yaml"
        if not ((folder / "params.yaml").is_file() and graph.is_file()):
            continue
        stages = graph.read_bytes()
        if (
            b"-m stages.degrade" in stages
            or b"cmd:" not in stages
            or (folder / "recipes" / "degradations.yaml").is_file()
        ):
            return folder
    return None


def original(root: Path) -> Path:
    """The original workspace if `root` is DVC's temporary copy of one, otherwise `root` itself."""
    for folder in root.parents:
        if root.is_relative_to(folder / COPIES):
            return folder
    return root


def use_networks(folder: Path) -> None:
    """Make the user's networks in `folder` available to this process and its children.

    Does nothing if the folder does not exist. See `models.common.registry`.
    """
    if folder.is_dir():
        os.environ[settings.NETWORKS.name] = str(folder)


def python(root: Path) -> str:
    """The command that runs a module of this project in a workspace."""
    return PLAIN if root.resolve() == CODE else SAFE


def check() -> None:
    """Check that the working directory is not inside another checkout of this project.

    That happens when a second worktree, or a copy of a clone, is used with the first one's virtual
    environment.

    Raises:
        VSRError: the code of one checkout would run on the files of the other.
    """
    cwd = Path.cwd()
    project = next(
        (
            folder
            for folder in (cwd, *cwd.parents)
            if _is_checkout(folder) or runs_installed_code(folder)
        ),
        CODE,
    )
    if project != CODE and not runs_installed_code(project):
        # `vsr migrate` turns only a clone of an earlier release into a workspace of this code.
        is_current = _release(project) == _release(SHIPPED)
        otherwise = "" if is_current else ", or `vsr migrate` to use this `vsr` there"
        raise VSRError(
            f"this `vsr` runs the code of {CODE}, but the working directory is in another "
            f"checkout, {project}: run `make setup` and `source .venv/bin/activate` in {project}"
            f"{otherwise}."
        )


def _release(folder: Path) -> bytes | None:
    """The release that a checkout's dvc.yaml names; None before 0.9, which was the first to."""
    graph = folder / "dvc.yaml"
    found = re.search(rb"--release (\S+)", graph.read_bytes()) if graph.is_file() else None
    return found[1] if found else None


def _is_checkout(folder: Path) -> bool:
    return (folder / "pipelines" / "clips" / "store.py").is_file()


def runs_installed_code(folder: Path) -> bool:
    """Whether a folder is a workspace whose stages run the installed package, not its own code."""
    graph = folder / "dvc.yaml"
    return graph.is_file() and f"{SAFE} stages.".encode() in graph.read_bytes()

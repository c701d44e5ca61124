"""Where the running code and the workspace lie, and a check that they belong together."""

from __future__ import annotations

import os
from pathlib import Path

from pipelines.support import settings
from pipelines.support.errors import VSRError

CODE = Path(__file__).resolve().parents[2]
"""The folder with the packages `models`, `pipelines` and `stages`: a checkout, or the site-packages of an environment."""

_IN_WHEEL = CODE / "pipelines" / "shipped"

INSTALLED = _IN_WHEEL.is_dir()
"""Whether the code was installed from a wheel, and so lies in no workspace."""

SHIPPED = _IN_WHEEL if INSTALLED else CODE
"""The folder with the shipped params.yaml, dvc.yaml, recipes and studies; pyproject.toml copies them into the wheel."""

PLAIN, SAFE = "python -m", "python -P -m"
"""How a checkout and any other workspace run a module. -P keeps the user's own folders `models` and `stages` from being imported."""

NETWORKS = Path("networks")
"""The folder of a workspace with the user's own networks."""


def workspace_here() -> Path | None:
    """The workspace that the working directory lies in. A DVC project whose stages run other commands is none."""
    here = Path.cwd()
    for folder in (here, *here.parents):
        graph = folder / "dvc.yaml"
        if not ((folder / "params.yaml").is_file() and graph.is_file()):
            continue
        stages = graph.read_bytes()
        if (
            b"-m stages." in stages
            or b"cmd:" not in stages
            or (folder / "recipes" / "degradations.yaml").is_file()
        ):
            return folder
    return None


def use_networks(folder: Path) -> None:
    """Let this process, and those that it starts, find the user's own networks in a folder, if it exists; see `models.common.registry`."""
    if folder.is_dir():
        os.environ[settings.NETWORKS.name] = str(folder)


def python(root: Path) -> str:
    """The command that runs a module of this project in a workspace."""
    return PLAIN if root.resolve() == CODE else SAFE


def check() -> None:
    """Check that the working directory is not in another checkout, such as a second worktree used with the first one's environment.

    Raises:
        VSRError: it is, so the code of one checkout would run on the files of the other.
    """
    here = Path.cwd()
    there = next(
        (
            folder
            for folder in (here, *here.parents)
            if _is_checkout(folder) or runs_installed_code(folder)
        ),
        CODE,
    )
    if there != CODE and not runs_installed_code(there):
        raise VSRError(
            f"this `vsr` runs the code of {CODE}, but the working directory is in another checkout, {there}: "
            f"run `make setup` and `source .venv/bin/activate` in {there}, or `vsr migrate` to use this `vsr` there."
        )


def _is_checkout(folder: Path) -> bool:
    return (folder / "pipelines" / "clips" / "store.py").is_file()


def runs_installed_code(folder: Path) -> bool:
    """Whether a folder is a workspace whose stages run the installed package, and not code of its own."""
    graph = folder / "dvc.yaml"
    return graph.is_file() and f"{SAFE} stages.".encode() in graph.read_bytes()

"""Prepares the processes of our commands and stages, before they import `pipelines`."""

from __future__ import annotations

import os
import sys
from pathlib import Path

_PACKAGES = ("models", "pipelines", "stages")


def prefer_own_packages() -> None:
    """Keep another project's `models`, `pipelines` or `stages` from being imported as ours.

    Its folder moves to the end of `sys.path`, and leaves the `PYTHONPATH` of child processes.
    """
    sys.path.sort(key=_shadows)
    folders = os.environ.get("PYTHONPATH", "").split(os.pathsep)
    if "PYTHONPATH" in os.environ:
        os.environ["PYTHONPATH"] = os.pathsep.join(name for name in folders if not _shadows(name))


def in_workspace() -> None:
    """Prepare a stage or `dvc exp`. `vsr_dvc.pth` calls this, and only in a workspace of ours."""
    if any(word.startswith("stages.") for word in sys.orig_argv[:4]):
        prefer_own_packages()
        return
    sys.path.sort(key=_shadows)  # the user's own stages keep their `PYTHONPATH`
    from pipelines.runtime.shortcuts import dvc_experiments

    dvc_experiments.install()


def _shadows(folder: str) -> bool:
    """Whether a folder has a module named like one of ours, and is no copy of this project."""
    files = (Path(folder, name + end) for name in _PACKAGES for end in (".py", "/__init__.py"))
    is_ours = os.path.isfile(Path(folder, "pipelines/clips/store.py"))
    return not is_ours and any(map(os.path.isfile, files))

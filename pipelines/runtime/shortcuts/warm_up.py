"""Does once what every stage of a workspace would otherwise repeat before its work begins.

`fork_server.py` calls it in the process from which that workspace's stages are forked. Nothing here
may start a thread, keep a file open or run a user's code. It only imports modules and fills caches
that notice edits, so a stage behaves as if it had done all this itself.
"""

from __future__ import annotations

import importlib
import os
import sys
from collections.abc import Callable

import threadpoolctl
from PIL import Image

from pipelines import params
from pipelines.runtime.dependencies import fingerprints, imports
from pipelines.runtime.repository import repository
from pipelines.runtime.shortcuts import dvc_params, dvc_stage

_STAGES = ("adopt", "degrade", "measure", "restore", "score", "evaluation.score_clips")
"""The modules of the stages of which a study has many. None imports Ray, which reads its settings
from the environment at import."""

_IMPORTED_LATER = (
    "pipelines.restoring.pair_worker",
    "pipelines.restoring.runners",
    "pipelines.runtime.ray.store_builder",
    "pipelines.runtime.tracking.crops",
    "pipelines.runtime.tracking.tracked",
)
"""Modules that those stages import inside functions."""


def prepare() -> None:
    """Import the stages' modules, and read the params of the workspace that this process is in."""
    for name in _IMPORTED_LATER:
        importlib.import_module(name)
    try:
        for name in _STAGES:
            importlib.import_module(f"stages.{name}")
    finally:
        # Each stage runs these anew, since they note the time of its start.
        for name in [name for name in sys.modules if name.partition(".")[0] == "stages"]:
            del sys.modules[name]
    threadpoolctl.threadpool_info()  # it remembers the paths of the loaded libraries
    Image.init()
    fingerprints.recall(params.ROOT)
    fingerprints.of(fingerprints.STAGES / "score.json", params.ROOT)
    try:  # DVC compiles its schemas and its grammar at their first use
        for dependency in dvc_stage.defined_stage("report", params.ROOT).params:
            dependency.read_params()
        for file in params.FILES.values():
            dvc_params.parse(repository(params.ROOT).fs, str(params.ROOT / file))
    finally:
        repository(params.ROOT).close()
        repository.cache_clear()


def watch_edits(since: float) -> Callable[[], bool]:
    """Return a test of whether a project module that is now imported changed after a Unix time."""
    ours = [
        module for name, module in sys.modules.items() if imports.within(name, imports.PACKAGES)
    ]
    files = [module.__file__ for module in ours if module.__file__]

    def was_edited() -> bool:
        try:
            return any(os.path.getctime(file) > since for file in files)
        except OSError:
            return True

    return was_edited

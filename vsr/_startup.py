"""Prepares the processes of our commands and stages, before they import `pipelines`."""

from __future__ import annotations

import os
import sys
from contextlib import suppress
from functools import cache
from itertools import pairwise
from pathlib import Path

_PACKAGES = ("models", "pipelines", "stages")
_READ_STAGES = {
    *("repro", "exp", "experiments", "status", "stage", "dag", "commit", "checkout", "diff", "gc"),
    *("pull", "push", "fetch", "metrics", "params", "plots"),
}
"""The commands of DVC that read the stages."""


def prefer_own_packages() -> None:
    """Keep another project's `models`, `pipelines` or `stages` from being imported as ours.

    Its folder moves to the end of `sys.path`, and leaves the `PYTHONPATH` of child processes.
    """
    sys.path.sort(key=_shadows)
    folders = os.environ.get("PYTHONPATH", "").split(os.pathsep)
    if "PYTHONPATH" in os.environ:
        os.environ["PYTHONPATH"] = os.pathsep.join(name for name in folders if not _shadows(name))


@cache  # Python reads the .pth files of a virtual environment twice
def in_workspace() -> None:
    """Prepare a stage or `dvc`, for `vsr_dvc.pth`. Outside our workspaces it imports nothing."""
    words = sys.orig_argv
    root = _workspace(words)
    if root is None:
        return
    if any(word.startswith("stages.") for word in words[:4]):
        prefer_own_packages()
        return
    if not _READ_STAGES.intersection(words):
        return
    sys.path.sort(key=_shadows)  # the user's own stages keep their `PYTHONPATH`
    try:
        from pipelines.support.machine.cpu import collect_rarely

        collect_rarely()
        if {"repro", "run", "exec-run"}.intersection(words):
            from pipelines.runtime.shortcuts import dvc_record

            dvc_record.install()
        if os.environ.get("VSR_REFRESHED") == str(root):
            return
        from pipelines.runtime.hooks import hook
        from pipelines.support.console import logs

        logs.configure()
        is_shadowed = any(map(_shadows, sys.path))  # a fork keeps that folder, and `vsr` drops it
        if words[2:] == ["repro"] and Path.cwd() == root and not is_shadowed:
            _run_in_parallel_on_gpu()
        _read_params_once()
        hook.prepare(root, words)
        hook.guard_results(root, words)
        hook.guard_transfers(root, words)
        if "repro" in words and not is_shadowed:
            _fork_stages()
    except KeyboardInterrupt:  # Python would call it a fatal error of its start
        os._exit(130)
    if {"exp", "experiments"}.intersection(words):
        from pipelines.runtime.sweeps import dvc_experiments

        dvc_experiments.install()


def _run_in_parallel_on_gpu() -> None:
    """On a machine with a GPU, turn this plain `dvc repro` into `vsr repro`.

    That writes the same dvc.lock. One by one, small stages would leave the GPU idle, while each
    starts Ray and CUDA.
    """
    from pipelines.runtime import shortcuts
    from pipelines.support import settings
    from pipelines.support.errors import VSRError
    from pipelines.support.machine import cuda

    with suppress(VSRError):  # the stages report a wrong setting
        is_local = settings.GPUS.get() != 0 and not os.environ.get("RAY_ADDRESS")
        if is_local and cuda.shareable_memory() and shortcuts.enabled("dvc"):
            print("This machine has a GPU, so `vsr repro` runs the stages.", flush=True)
            os.execv(sys.executable, [sys.executable, "-P", "-m", "vsr", "repro"])


def _read_params_once() -> None:
    from pipelines.runtime.shortcuts import dvc_params
    from pipelines.support.errors import VSRError

    with suppress(VSRError):  # the stages report a wrong setting
        dvc_params.install()


def _fork_stages() -> None:
    from pipelines.runtime.shortcuts import fork_server
    from pipelines.support.errors import VSRError

    with suppress(VSRError):  # the stages report a wrong setting
        fork_server.fork_stages()


def _workspace(words: list[str]) -> Path | None:
    """The workspace around the working directory, or around that of `dvc --cd`."""
    options = dict([*pairwise(words), *(word.partition("=")[::2] for word in words if "=" in word)])
    here = Path(options.get("--cd", "")).resolve()
    for folder in (here, *here.parents):
        if all(os.path.isfile(folder / file) for file in ("dvc.yaml", "recipes/degradations.yaml")):
            return folder
    return None


def _shadows(folder: str) -> bool:
    """Whether a folder has a module named like one of ours, and is no copy of this project."""
    files = (Path(folder, name + end) for name in _PACKAGES for end in (".py", "/__init__.py"))
    is_ours = os.path.isfile(Path(folder, "pipelines/clips/store.py"))
    return not is_ours and any(map(os.path.isfile, files))

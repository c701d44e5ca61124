"""Patches `dvc exp run` so that `--set-param` works on YAML files with anchors and aliases.

DVC has no plug-in interface for this. `vsr_dvc.pth` has `install` called when Python starts for `dvc
exp` in a workspace.

DVC applies `--set-param` to mappings loaded by ruamel.yaml, in which an alias is the same object as
its anchor. It then writes all other values back too, so the new value is either lost or reaches
every entry that shares it, and all merge keys are expanded. With the patches, DVC gets a tree
without shared objects, and `yaml_editor` writes the difference into the text.

Other DVC projects are not affected. Without the patches, the stage `code` refuses a file that DVC
has rewritten (see `experiments.py`).
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache
from pathlib import Path
from typing import Any

from pipelines.runtime.shortcuts import is_known
from pipelines.support import checkout, settings
from pipelines.support.errors import VSRError


@cache  # Python reads the .pth files of a virtual environment twice
def install() -> None:
    """Patch DVC in this process, if it has the version that the patches were written for."""
    if not is_known("dvc"):
        return
    from dvc.repo.experiments.executor.base import BaseExecutor
    from dvc.repo.experiments.queue.base import BaseStashQueue
    from dvc.utils.serialize import MODIFIERS

    _remember_branch()
    pack, unpack = BaseStashQueue._pack_args, BaseExecutor._repro_args

    def pack_args(queue: Any, *arguments: Any, run_env: dict[str, str], **options: Any) -> None:
        """Validate params.yaml and mark the experiment as patched, before DVC queues it.

        This runs after all values are set. On an error, DVC restores the files and queues nothing.
        """
        if root := checkout.workspace_here():
            from pipelines import params
            from pipelines.runtime.dvc import cells_file, experiments

            with _as_error_of_dvc():
                cells_file.refresh(root, params.load(root / "params.yaml"))
            run_env = run_env | {experiments.PATCHED: "1"}
        pack(queue, *arguments, run_env=run_env, **options)

    def repro_args(repo: Any) -> Any:
        """Refresh the cells and links in the experiment's folder before any stage runs.

        The stage `code` does the same, but DVC may skip that stage.
        """
        arguments, options = unpack(repo)
        if root := checkout.workspace_here():
            from pipelines import params
            from pipelines.runtime.dvc import cells_file, experiments

            with _as_error_of_dvc():
                cells_file.refresh(root, params.load(root / "params.yaml"))
                experiments.prepare(root, options.get("run_env", {}))
        return arguments, options

    MODIFIERS[".yaml"] = _modify
    BaseStashQueue._pack_args = pack_args
    BaseExecutor._repro_args = staticmethod(repro_args)


def _remember_branch() -> None:
    """Pass the git branch to the stages, because DVC detaches HEAD while an experiment runs."""
    from pipelines.runtime import branches

    if root := checkout.workspace_here():
        os.environ[settings.BRANCH.name] = branches.current(root).to_json()


@contextmanager
def _modify(path: str, fs: object = None) -> Iterator[dict[str, Any]]:
    """Yield a parsed YAML file for DVC to modify, then write the changes back.

    The workspace's params files go through `yaml_editor`, all others through DVC's own writer.
    """
    from dvc.utils.serialize import modify_yaml

    from pipelines.params import yaml_files
    from pipelines.runtime.dvc import experiments
    from pipelines.workspace import yaml_editor

    root = checkout.workspace_here()
    file = Path(path).resolve()
    if root is None or file not in [(root / name).resolve() for name in experiments.PARAMS_FILES]:
        with modify_yaml(path, fs) as values:
            yield values
        return
    with _as_error_of_dvc():
        yaml_files.read(file)  # explains a file that is invalid or too large
    text = file.read_text(encoding="utf-8")
    values = yaml_editor.values_of(text)
    yield values
    with _as_error_of_dvc(f"{path}: "):
        yaml_editor.write(root, {file: yaml_editor.with_values(text, values)})


@contextmanager
def _as_error_of_dvc(prefix: str = "") -> Iterator[None]:
    """Re-raise a `VSRError` as a `DvcException`, so that DVC does not report it as unexpected."""
    from dvc.exceptions import DvcException

    try:
        yield
    except VSRError as error:
        message = f"{prefix}{error}"
    else:
        return
    raise DvcException(message)  # outside the handler, as DVC would print the cause too

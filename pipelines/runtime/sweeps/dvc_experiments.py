"""Patches `dvc exp`, so that `--set-param` works on our YAML files and sweeps work as they should.

DVC has no plug-in interface for this. `vsr_dvc.pth` has `install` called when Python starts for
`dvc exp` in a workspace. The patches only call `pipelines.runtime.sweeps` at the right moments:
when an experiment is queued, when it starts and ends, and when it is shown or applied.

DVC applies `--set-param` to mappings loaded by ruamel.yaml, in which an alias is the same object as
its anchor. It then writes all other values back too, so the new value is either lost or reaches
every entry that shares it, and all merge keys are expanded. With the patches, DVC gets a tree
without shared objects, and `yaml_editor` writes the difference into the text.

Other DVC projects are not affected. Without the patches, the stage `code` refuses a file that DVC
has rewritten (see `experiments.py`).
"""

from __future__ import annotations

import logging
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache, partialmethod
from pathlib import Path
from typing import Any

from pipelines import params
from pipelines.params import yaml_files
from pipelines.runtime import branches, experiments
from pipelines.runtime.dvc import cells_file
from pipelines.runtime.shortcuts import is_known
from pipelines.runtime.sweeps import overrides, points, scores
from pipelines.runtime.sweeps.points import Point
from pipelines.support import checkout, settings
from pipelines.support.errors import VSRError
from pipelines.workspace import yaml_editor

log = logging.getLogger(__name__)


@cache  # Python reads the .pth files of a virtual environment twice
def install() -> None:
    """Patch DVC in this process, if it has the version that the patches were written for."""
    if not is_known("dvc"):
        return
    from dvc.utils.serialize import MODIFIERS

    MODIFIERS[".yaml"] = _modify
    _patch_queueing()
    _patch_running()
    _patch_table()
    _patch_applying()
    for name in "dvc_data.hashfile.checkout", "dvc_data.index.checkout":
        logging.getLogger(name).addFilter(_is_worth_showing)


def _is_worth_showing(record: logging.LogRecord) -> bool:
    """False for DVC's warning that an output which was never computed "won't be created".

    It concerns DVC's checkout before the stages run, but reads as if a point's weights were lost.
    """
    return not str(record.msg).startswith("No file hash info found")


def _patch_queueing() -> None:
    """Patch the steps in which DVC stores the workspace's state as an experiment, queued or not."""
    from dvc.repo.experiments.queue.base import BaseStashQueue
    from dvc.repo.experiments.queue.workspace import WorkspaceQueue

    stash, update = BaseStashQueue._stash_exp, BaseStashQueue._update_params
    pack = BaseStashQueue._pack_args
    # What `stash_experiment` learns for `pack_args`, which DVC calls from inside it.
    given_overrides: list[str] = []
    variables: dict[str, str] = {}

    def stash_experiment(queue: Any, *arguments: Any, **options: Any) -> Any:
        """Note the branch before DVC detaches HEAD, and add the new files that a copy needs."""
        if root := checkout.workspace_here():
            variables[settings.BRANCH.name] = branches.current(root).to_json()
            given_overrides.clear()
            for of_file in (options.get("params") or {}).values():
                given_overrides.extend(of_file)
            if type(queue) is not WorkspaceQueue and not options.get("dry"):
                with _as_error_of_dvc():
                    added = experiments.add_new_files(root)
                if added:
                    log.info("Added to git, so that the experiment has them: %s", ", ".join(added))
        return stash(queue, *arguments, **options)

    def update_params(queue: Any, by_file: dict[str, list[str]], **options: Any) -> None:
        """Let the overrides also set inherited keys, and keys that are left at their default."""
        update(queue, {path: _prepared(path, by_file[path]) for path in by_file}, **options)

    def pack_args(queue: Any, *arguments: Any, run_env: dict[str, str], **options: Any) -> None:
        """Validate params.yaml, and store what the experiment must know when it runs.

        This runs after all values are set. On an error, DVC restores the files and queues nothing.
        """
        if root := checkout.workspace_here():
            with _as_error_of_dvc():
                loaded = params.load(root / "params.yaml")
                cells_file.refresh(root, loaded)
            run_env = run_env | variables | {experiments.PATCHED: "1"}
            if given_overrides:
                targets = options.get("targets") or ()
                point = Point.of(run_env[experiments.NAME], given_overrides, targets)
                run_env[points.VARIABLE] = point.to_json()
                if not isinstance(queue, WorkspaceQueue):  # `--queue`
                    for warning in point.advice(loaded):
                        _warn_once(warning)
        pack(queue, *arguments, run_env=run_env, **options)

    BaseStashQueue._stash_exp = stash_experiment
    BaseStashQueue._update_params = update_params
    BaseStashQueue._pack_args = pack_args


def _patch_running() -> None:
    """Patch the steps before an experiment's first stage and after its last."""
    from dvc.repo.experiments.executor.base import BaseExecutor

    unpack, commit = BaseExecutor._repro_args, BaseExecutor._repro_commit
    variables: dict[str, str] = {}

    def repro_args(repo: Any) -> Any:
        """Refresh the cells and links in the experiment's folder, and join the queue's cluster.

        The stage `code` refreshes them too, but DVC may skip that stage.
        """
        arguments, options = unpack(repo)
        variables.clear()
        variables.update(options.get("run_env", {}))
        if root := checkout.workspace_here():
            with _as_error_of_dvc():
                cells_file.refresh(root, params.load(root / "params.yaml"))
                experiments.prepare(root, variables)
                if "exec-run" in sys.argv:  # the command with which a queue's worker runs a point
                    from pipelines.runtime.sweeps import shared_cluster

                    shared_cluster.join(experiments.original(root))
        return arguments, options

    def repro_commit(*arguments: Any, **options: Any) -> Any:
        """Show the finished point in MLflow. No result depends on that, so a failure only warns."""
        committed = commit(*arguments, **options)
        root, point = checkout.workspace_here(), Point.from_environment(variables)
        if root and point and experiments.is_copy(root):
            from pipelines.runtime.sweeps import tracked as sweeps

            try:
                sweeps.log(point, root, params.load(root / "params.yaml"))
            except VSRError as error:
                log.warning("warning: MLflow's view of the sweep lacks %s: %s", point.name, error)
        return committed

    BaseExecutor._repro_args = staticmethod(repro_args)
    BaseExecutor._repro_commit = staticmethod(repro_commit)


def _patch_table() -> None:
    """Make `dvc exp show` lead with the validation scores, and show none for unfinished points."""
    from dvc.repo.experiments import collect, serialize

    gather = serialize._gather_metrics
    failed, active = collect.collect_failed, collect.collect_active

    def collect_failed(*arguments: Any, **options: Any) -> Any:
        return scores.without_scores(failed(*arguments, **options))

    def collect_active(*arguments: Any, **options: Any) -> Any:
        return scores.without_scores(active(*arguments, **options))

    def gather_metrics(repo: Any, **options: Any) -> dict[str, Any]:
        return scores.with_validation(repo, gather(repo, **options))

    serialize._gather_metrics = gather_metrics
    collect.collect_failed, collect.collect_active = collect_failed, collect_active


def _patch_applying() -> None:
    """Let `dvc exp apply` succeed for a point that stopped after training.

    DVC would fail on the outputs of the later stages, if the workspace has never made them.
    """
    from dvc.repo.experiments import Experiments

    Experiments.apply = partialmethod(Experiments.apply, allow_missing=True)


@cache
def _warn_once(warning: str) -> None:
    """Print a warning, but not again for each further point of a sweep."""
    log.warning("warning: %s", warning)


def _prepared(path: str, given: list[str]) -> list[str]:
    """Prepare a file for the overrides `given`, and return those that DVC should apply to it."""
    root = checkout.workspace_here()
    if root is None or not _is_params_file(root, path):
        return given
    with _modify(path) as values, _as_error_of_dvc(f"{path}: "):
        if Path(path).resolve() == (root / params.FILES["methods"]).resolve():
            overrides.write_out_inherited(values, given)
        else:
            overrides.open_presets(values, given)
        return [overrides.adding_missing(values, override) for override in given]


def _is_params_file(root: Path, path: str) -> bool:
    return Path(path).resolve() in [(root / name).resolve() for name in experiments.PARAMS_FILES]


@contextmanager
def _modify(path: str, fs: object = None) -> Iterator[dict[str, Any]]:
    """Yield a parsed YAML file for DVC to modify, then write the changes back.

    The workspace's params files go through `yaml_editor`, all others through DVC's own writer.
    """
    from dvc.utils.serialize import modify_yaml

    root = checkout.workspace_here()
    file = Path(path).resolve()
    if root is None or not _is_params_file(root, path):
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

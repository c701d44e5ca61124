"""`vsr clean`: deletes unfinished work and checkpoints that no stage can continue.

Run as a module, for `make clean`, it deletes the outputs of all stages instead.
"""

from __future__ import annotations

import re
import shutil
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path

from pipelines import params
from pipelines.graph import registry
from pipelines.graph.key import Key
from pipelines.graph.kind import Unit
from pipelines.graph.registry import kind_of
from pipelines.runtime.dvc import cells_file, lineage, workspace_lock
from pipelines.runtime.reuse import usable_checkpoints, workspace
from pipelines.runtime.reuse.other_branches import OtherBranches
from pipelines.runtime.reuse.today import Today
from pipelines.runtime.storage import unrecorded, user_files
from pipelines.support.console.exits import translate_errors
from pipelines.support.disk import files


@dataclass(frozen=True)
class Removed:
    """A deleted folder: its name, the name of its stage, its size in bytes, and its parent.

    The name of a work folder is its run key.
    """

    key: str
    stage: str
    size: int
    parent: Path = lineage.WORK


def clean(root: Path) -> list[Removed]:
    """Delete the work folders and the final states that no stage of any branch can go on from.

    A stage with missing dependencies has no run key yet, so its folders are kept. While there is
    such a stage, folders that do not record their stage are kept too. So are those of
    `interrupted_points`.
    """
    trainings = _Trainings(root)
    branches = OtherBranches(root)
    removed = _clean_work(root, trainings, branches) if (root / lineage.WORK).is_dir() else []
    for folder in sorted((root / usable_checkpoints.KEPT).glob("*/")):
        label = usable_checkpoints.label_of(folder)
        if label and not trainings.going_on_from(label) and not branches.user_of(folder):
            removed.append(_remove(folder, label.stage, usable_checkpoints.KEPT))
    return removed


def interrupted_points(root: Path) -> dict[Path, str]:
    """The work folders with checkpoints of sweeps' points, each with the name of its point.

    The workspace's params do not tell whether such a point will be queued again.
    """
    labelled = usable_checkpoints.labelled(root / lineage.WORK)
    return {folder: label.point for folder, label in labelled if label.point}


def remove_outputs(root: Path) -> None:
    """Delete the outputs of all stages, which DVC's cache can restore. Checkpoints stay.

    Raises:
        VSRError: an output has a file that we did not write. Nothing is deleted then.
    """
    cells_file.refresh(root, params.load(root / "params.yaml"))
    with workspace_lock.hold(root, "make clean"):
        unrecorded.settle(root)
        for output in user_files.check_all(root):
            files.remove(output)


def _clean_work(root: Path, trainings: _Trainings, branches: OtherBranches) -> list[Removed]:
    unrecorded.settle(root)
    keys, unknown = lineage.run_keys(root)
    points = interrupted_points(root)
    removed = []
    for folder in sorted((root / lineage.WORK).glob("*/")):
        stage = lineage.stage_of(folder)
        if folder.name in keys or folder in points or (stage in unknown if stage else unknown):
            continue
        if stage is None and not re.fullmatch("[0-9a-f]{16}", folder.name):  # it is not ours
            continue
        if lineage.is_running(folder):  # a queued experiment
            continue
        label = usable_checkpoints.label_of(folder)
        if label and not all(
            trainings.has_passed(each, label) for each in trainings.going_on_from(label)
        ):
            continue
        is_training = stage is not None and kind_of(stage).unit is Unit.TRAINING
        if is_training and any(folder.glob("*.pt")) and branches.user_of(folder):
            continue
        removed.append(_remove(folder, stage, lineage.WORK))
    return removed


def _remove(folder: Path, stage: str | None, parent: Path) -> Removed:
    size = sum(file.lstat().st_size for file in folder.rglob("*"))
    shutil.rmtree(folder)
    return Removed(folder.name, stage or "an unknown stage", size, parent)


class _Trainings:
    """Today's trainings of a workspace. Their keys are computed only if they are asked for."""

    def __init__(self, root: Path) -> None:
        self._root = root

    @cached_property
    def _today(self) -> Today:
        return workspace.today(self._root, workspace.FinishedWork(self._root))

    @cached_property
    def _stages(self) -> list[str]:
        schedules = registry.schedules(params.load(self._root / "params.yaml"))
        return [stage for stage in schedules if self._today.run(stage)]

    def going_on_from(self, label: usable_checkpoints.Label) -> list[str]:
        """The stages that can use a labelled checkpoint, or may with other inputs or more steps."""
        stages = []
        for stage in self._stages:
            key = self._today.key(stage)
            if _iterations(key) < label.iterations:  # a short try, before the long training goes on
                key = usable_checkpoints.shortened(key, label.iterations)
            if not label.leads_to(key, on_any_inputs=True):
                continue
            if label.leads_to(key) or self._today.uncertain_inputs(stage):
                stages.append(stage)
        return stages

    def has_passed(self, stage: str, label: usable_checkpoints.Label) -> bool:
        """Whether a stage has finished with today's key, and with at least the labelled length."""
        is_finished = stage in self._today.files.locked and self._today.reason(stage) is None
        return is_finished and _iterations(self._today.key(stage)) >= label.iterations


def _iterations(key: Key) -> int:
    return int(key.settings.get(usable_checkpoints.ITERATIONS, 0))


if __name__ == "__main__":
    with translate_errors():
        remove_outputs(params.workspace())

"""Removes the work folders and the kept training states that no run can use."""

from __future__ import annotations

import shutil
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path

from pipelines import params
from pipelines.runtime.dvc import lineage
from pipelines.runtime.reuse import usable_checkpoints, workspace
from pipelines.runtime.reuse.today import Today
from pipelines.runtime.storage import unrecorded
from pipelines.workspace import costs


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
    """Delete the work folders and the final states that no current stage can go on from.

    A stage with missing dependencies has no run key yet, so its folders are kept. While there is
    such a stage, folders that do not record their stage are kept too. So are those of
    `interrupted_points`.
    """
    trainings = _Trainings(root)
    removed = _clean_work(root, trainings) if (root / lineage.WORK).is_dir() else []
    for folder in sorted((root / usable_checkpoints.KEPT).glob("*/")):
        label = usable_checkpoints.label_of(folder)
        if label is None or not trainings.going_on_from(label):
            removed.append(_remove(folder, label.stage if label else None, usable_checkpoints.KEPT))
    return removed


def interrupted_points(root: Path) -> dict[Path, str]:
    """The work folders with checkpoints of sweeps' points, each with the name of its point.

    The workspace's params do not tell whether such a point will be queued again.
    """
    labelled = usable_checkpoints.labelled(root / lineage.WORK)
    return {folder: label.point for folder, label in labelled if label.point}


def _clean_work(root: Path, trainings: _Trainings) -> list[Removed]:
    unrecorded.settle(root)
    keys, unknown = lineage.run_keys(root)
    points = interrupted_points(root)
    removed = []
    for folder in sorted((root / lineage.WORK).glob("*/")):
        stage = lineage.stage_of(folder)
        if folder.name in keys or folder in points or (stage in unknown if stage else unknown):
            continue
        if lineage.is_running(folder):  # a queued experiment
            continue
        label = usable_checkpoints.label_of(folder)
        if label and not all(map(trainings.is_finished, trainings.going_on_from(label))):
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
        schedules = costs.schedules(params.load(self._root / "params.yaml"))
        return [stage for stage in schedules if self._today.run(stage)]

    def going_on_from(self, label: usable_checkpoints.Label) -> list[str]:
        """The stages that can use a labelled checkpoint, or may once their inputs are made."""
        stages = []
        for stage in self._stages:
            key = self._today.key(stage)
            if not label.leads_to(key, on_any_inputs=True):
                continue
            if label.leads_to(key) or self._today.uncertain_inputs(stage):
                stages.append(stage)
        return stages

    def is_finished(self, stage: str) -> bool:
        """Whether the last run of a stage has today's key."""
        return stage in self._today.files.locked and self._today.reason(stage) is None

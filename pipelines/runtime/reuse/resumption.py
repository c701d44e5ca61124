"""Lets a training continue after a harmless edit, or when the user raises its `iterations`.

A training resumes from the checkpoint in its work folder, but every edit gives it a new folder. So
this module copies a fitting checkpoint there, if `usable_checkpoints.py` finds one. It also keeps
the final state of a finished training, so that it can be made longer.
"""

from __future__ import annotations

import logging
import os
import shutil
from contextlib import suppress
from pathlib import Path

from models.checkpoints import FROZEN
from pipelines import params
from pipelines.runtime import experiments, tracking
from pipelines.runtime.dvc import lineage
from pipelines.runtime.dvc.lineage import Stage
from pipelines.runtime.ray import devices_used
from pipelines.runtime.ray.trainer import CHECKPOINT, FINAL, UNSENT
from pipelines.runtime.reuse import earlier, other_branches, usable_checkpoints
from pipelines.runtime.reuse.usable_checkpoints import Label
from pipelines.runtime.tracking import curves
from pipelines.support import settings
from pipelines.support.disk import atomic, files
from pipelines.support.errors import VSRError
from pipelines.training import state
from pipelines.training.state import State

log = logging.getLogger(__name__)


class Resumption:
    """Call `take_over` before a stage trains, and `keep` afterwards.

    Args:
        stage: the running stage.
        iterations: the length of its recipe.
        is_extensible: whether a longer training would take the same first steps.
    """

    def __init__(self, stage: Stage, iterations: int, is_extensible: bool) -> None:
        self._stage = stage
        self._home = experiments.original(stage.root)
        self._key = earlier.key_of(stage)
        self._label = Label(
            stage=stage.name,
            run_key=stage.run_key,
            key=self._key.digest,
            procedure=usable_checkpoints.procedure_of(self._key),
            iterations=iterations,
            is_extensible=is_extensible,
            data=sorted(stage.inputs.values()),
            point=os.environ.get(experiments.NAME) if experiments.is_copy(stage.root) else None,
        )

    def take_over(self, run: tracking.Run, split: str) -> None:
        """Copy the furthest checkpoint that leads to this training into its work folder.

        Nothing is copied if the folder has a checkpoint, in a trial, or under `dvc repro --force`.

        Args:
            run: the training's MLflow run, which gets the curves of the steps that were done.
            split: the clips that the training is validated on, see `split_of`.

        Raises:
            VSRError: MLflow does not answer, or the checkpoint cannot be written.
        """
        work = self._stage.work
        self._describe(work)
        if settings.FORCED.get() or settings.TRIAL.get() or any(work.glob("*.pt")):
            return
        found = self._find_furthest()
        if found is None:
            self._warn_of_lost_steps()
            return
        folder, label, saved = found
        # Test clips are no part of the key, and scores on other clips cannot be compared.
        scores_hold = split != "test" or label.data == self._label.data
        curves.inherit(self._home, label.run_key, run, saved["step"], scores_hold)
        for device in filter(None, (devices_used.of(folder) or "").split("+")):
            devices_used.note(work, device)
        if scores_hold and (folder / UNSENT).is_dir():
            shutil.copytree(folder / UNSENT, work / UNSENT, dirs_exist_ok=True)
        state.save(state.reopen(saved, self._label.iterations, scores_hold), work / CHECKPOINT)
        if label.key == self._label.key and self._is_abandoned(folder, label):
            with lineage.idle(folder) as is_idle:
                if is_idle:
                    shutil.rmtree(folder, ignore_errors=True)

    def keep(self) -> None:
        """Keep the final state for a longer training, beside those of the stage's other runs."""
        if settings.TRIAL.get():
            return
        parent = self._home / usable_checkpoints.KEPT
        if settings.FORCED.get():
            for folder, label in usable_checkpoints.labelled(parent):
                if label.leads_to(self._key):
                    shutil.rmtree(folder, ignore_errors=True)
        if not self._label.is_extensible:
            return
        name = f"{self._label.stage}@{self._label.key[:12]}"
        work = self._stage.work
        try:
            parent.mkdir(parents=True, exist_ok=True)
            with files.outgoing(parent / atomic.file_name(name)) as draft:
                draft.mkdir()
                for file in work / FINAL, *work.glob(FROZEN):
                    _link(file, draft / file.name)
                for device in filter(None, (devices_used.of(work) or "").split("+")):
                    devices_used.note(draft, device)
                self._describe(draft)
        except OSError as error:
            log.warning(
                "%s: its final state cannot be kept (%s), so more `iterations` will start at step 0.",
                self._stage.name,
                error.strerror or error,
            )

    def _describe(self, folder: Path) -> None:
        """Write down which training the checkpoints in a folder belong to."""
        self._label.write(folder)
        other_branches.note(folder, params.load(self._stage.root / "params.yaml"), self._stage.name)

    def _find_furthest(self) -> tuple[Path, Label, State] | None:
        found = []
        for folder, label in usable_checkpoints.leading_to(self._key, self._home):
            if folder != self._stage.work and (saved := _read(folder)) is not None:
                found.append((folder, label, saved))
        return max(found, key=lambda each: each[2]["step"], default=None)

    def _is_abandoned(self, folder: Path, label: Label) -> bool:
        """Whether a folder is this stage's work from before an edit."""
        is_work = folder.parent == self._stage.work.parent
        return is_work and (label.stage, label.point) == (self._label.stage, self._label.point)

    def _warn_of_lost_steps(self) -> None:
        for folder, label in usable_checkpoints.labelled(self._stage.work.parent):
            is_interrupted = folder != self._stage.work and not (folder / FINAL).exists()
            if is_interrupted and self._is_abandoned(folder, label):
                log.warning(
                    "%s: its recipe, code or training data changed since it was interrupted, so it "
                    "starts at step 0; undo the edit to resume",
                    self._stage.name,
                )
                return


def _read(folder: Path) -> State | None:
    """The newest state in a folder that can be read."""
    for name in FINAL, CHECKPOINT:
        with suppress(VSRError):
            if (saved := state.newest(folder / name, log.debug)) is not None:
                return saved
    return None


def _link(source: Path, target: Path) -> None:
    try:
        os.link(source, target)
    except OSError:  # the file system has no hard links
        shutil.copy2(source, target)

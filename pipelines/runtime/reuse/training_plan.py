"""Tells before a run which networks will be trained and why, and which are reused."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass, field
from pathlib import Path

from pipelines.graph import registry
from pipelines.graph.key import changed_clips, changed_settings_or_code, run_key
from pipelines.graph.registry import creates_by_training, kind_writing
from pipelines.graph.run import Run
from pipelines.graph.stage_name import StageName
from pipelines.params import BaseTraining, Params
from pipelines.params.optimisation import OwnSchedule
from pipelines.runtime import experiments
from pipelines.runtime.reuse import usable_checkpoints, workspace
from pipelines.runtime.reuse.today import Today, agree_except_in
from pipelines.runtime.reuse.workspace import FinishedWork
from pipelines.runtime.storage import unrecorded
from pipelines.support import layout, settings
from pipelines.support.console.notes import briefly
from pipelines.support.errors import VSRError
from pipelines.training.optimisation.schedules import has_cosine_over_all_steps, learnings_of
from pipelines.training.saved_network import RECORD, WEIGHTS


@dataclass
class Plan:
    """What will happen to the trainings among the stages that DVC will run.

    Attributes:
        lines: the explanation for the user.
        reused: the stages that will take finished weights, and so almost no time.
        twins: maps a stage to another new training with the same key, whose weights it will reuse.
            That other stage must run first.
    """

    lines: list[str] = field(default_factory=list)
    reused: set[str] = field(default_factory=set)
    twins: dict[str, str] = field(default_factory=dict)


def make(root: Path, loaded: Params, todo: Collection[str]) -> Plan:
    """Predict which of the trainings among the `todo` stages will train, and which are reused.

    `todo` has the names of the stages that DVC will run. The prediction uses the same keys as those
    stages will.

    Raises:
        VSRError: dvc.yaml or dvc.lock is invalid.
    """
    schedules = registry.schedules(loaded)
    trainings = sorted(stage for stage in todo if stage in schedules)
    plan = Plan()
    if trainings:
        try:
            plan = _plan(root, loaded, trainings, todo, FinishedWork(root, pull=True))
        except VSRError:  # if the remote fails, the stage that needs it says so
            plan = _plan(root, loaded, trainings, todo, FinishedWork(root))
    for stage in todo:
        # An experiment whose profile has no training takes the weights of its initial checkpoint.
        if creates_by_training(stage) and stage not in schedules:
            plan.reused.add(stage)
    return plan


def _plan(
    root: Path, loaded: Params, trainings: list[str], todo: Collection[str], work: FinishedWork
) -> Plan:
    buckets = []
    for name, corpus in loaded.corpora.items():
        if "://" in corpus.source and kind_writing(layout.HR).stage(name) in todo:
            buckets.append(corpus.source)
    today = workspace.today(root, work, unlisted=buckets)
    schedules = registry.schedules(loaded)
    plan = Plan()
    first_with_key: dict[str, str] = {}
    new = []
    for stage in trainings:
        name = StageName(stage).key
        run = today.run(stage)
        if run is None:  # the user has removed the stage from dvc.yaml
            continue
        if settings.TRIAL.get():  # a trial times every training
            new.append(name)
        elif unrecorded.awaits_recording(root, run_key(stage, run)):
            plan.lines.append(f"Will only be recorded: {name} (its training has finished).")
            plan.reused.add(stage)
        elif source := _find_finished(today, work, stage):
            own = source == name
            why = "nothing that it reads has changed" if own else f"the training of {source}"
            plan.lines.append(f"Will be reused: {name} ({why}).")
            plan.reused.add(stage)
        elif (twin := first_with_key.setdefault(today.key(stage).digest, stage)) != stage:
            plan.lines.append(f"Will be reused: {name} (the training of {StageName(twin).key}).")
            plan.reused.add(stage)
            plan.twins[stage] = twin
        elif line := _describe_progress(root, today, stage):
            plan.lines.append(line)
        elif _may_choose_as_before(today, stage):
            plan.lines.append(f"Will be retrained only if its search chooses other values: {name}.")
        elif _may_be_reused(today, stage):
            plan.lines.append(
                "Will be retrained only if its training clips or initial weights come out "
                f"different: {name} ({today.reason(stage) or 'its inputs are made again'})."
            )
        elif stage in today.files.locked:
            plan.lines.append(f"Will be retrained: {name} ({_why_retrained(today, stage)}).")
            if obstacle := _why_not_continued(today, stage, schedules[stage]):
                plan.lines[-1] += f" It starts again at step 0, because {obstacle}."
        else:
            new.append(name)
    if new:
        plan.lines.append(f"Will be trained for the first time: {', '.join(new)}.")
    return plan


def _find_finished(today: Today, work: FinishedWork, stage: str) -> str | None:
    """The name of a finished training with a stage's key, whose weights are available."""
    for run in work.index.with_key(today.key(stage)):
        if _has_weights(work, run):
            return next(iter(run.outs)).rpartition("/")[2]
    return None


def _has_weights(work: FinishedWork, run: Run) -> bool:
    """Whether DVC's cache or remote still has a run's network. Its weights are not downloaded."""
    files = work.contents.files(run.output(layout.TRAINED))
    if not {RECORD, WEIGHTS} <= files.keys():
        return False
    return work.contents.read(files[RECORD]) is not None and work.has(files[WEIGHTS])


def _may_choose_as_before(today: Today, stage: str) -> bool:
    """Whether a training differs from its last run only in what its search has yet to choose."""
    key = today.key(stage)
    if not key.open_settings or stage not in today.files.locked:
        return False
    old = today.index.keys.of(today.files.locked[stage])
    is_alike = changed_settings_or_code(old, key) is None
    return is_alike and agree_except_in(today.uncertain_inputs(stage), old, key)


def _may_be_reused(today: Today, stage: str) -> bool:
    """Whether a finished training differs only in inputs that may come out as they were."""
    uncertain = today.uncertain_inputs(stage)
    key = today.key(stage)
    for run in today.index.doing_the_same(key) if uncertain else ():
        if agree_except_in(uncertain, today.index.keys.of(run), key):
            return True
    return False


def _describe_progress(root: Path, today: Today, stage: str) -> str | None:
    """The plan's line for a training that goes on from a checkpoint; None if there is none."""
    name, key = StageName(stage).key, today.key(stage)
    finished = []
    for folder, label in usable_checkpoints.leading_to(key, experiments.original(root)):
        if folder.parent.name != usable_checkpoints.KEPT.name:
            return f"Will be resumed: {name} (from its last checkpoint)."
        finished.append(label.iterations)
    if not finished:
        return None
    steps = f"{max(finished)} of its {key.settings[usable_checkpoints.ITERATIONS]} steps are done"
    return f"Will be continued: {name} ({steps})."


def _why_not_continued(today: Today, stage: str, schedule: BaseTraining) -> str | None:
    """Why a training that was only made longer starts again; None after any other edit."""
    old, new = today.index.keys.of(today.files.locked[stage]), today.key(stage)
    done = old.settings.get(usable_checkpoints.ITERATIONS, schedule.iterations)
    if done >= schedule.iterations:
        return None
    shortened = usable_checkpoints.shortened(new, done)
    if shortened.digest != old.digest:
        return changed_settings_or_code(old, shortened) or "its inputs changed too"
    if usable_checkpoints.averages_differently(new, done):
        return "its moving average warms up only in a training that is too short for its `ema`"
    if has_cosine_over_all_steps(schedule):
        return (
            "its learning rate follows a cosine over all `iterations`, which changes every step; "
            "`schedule: constant` or `periods` would let it continue next time"
        )
    missing = f"{usable_checkpoints.KEPT} does not have its final state"
    if any(isinstance(learning.schedule, OwnSchedule) for learning in learnings_of(schedule)):
        return f"its scheduler takes `total_steps`, or {missing}"
    return missing


def _why_retrained(today: Today, stage: str) -> str:
    old, new = today.index.keys.of(today.files.locked[stage]), today.key(stage)
    if old.does_the_same_as(new):
        # Name the clips. "The footage changed" would not explain the retraining, since a changed
        # test clip causes none.
        clips = changed_clips(old.inputs.get(layout.HR, ""), new.inputs[layout.HR])
        if clips:
            return f"its clips changed: {briefly(clips)}"
    return today.reason(stage) or "its weights are not in DVC's cache"

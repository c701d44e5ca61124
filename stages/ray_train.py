"""Runs a training for the stages `start` and `train`: on Ray Train, tracked in MLflow."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import nullcontext
from functools import partial
from pathlib import Path

from safetensors.torch import load_file

from models import Network
from pipelines.graph.settings import idle
from pipelines.params import BaseTraining, Params
from pipelines.runtime import ledger, placement, tracking
from pipelines.runtime.dvc.lineage import Stage, verify
from pipelines.runtime.ray import devices_used, trainer
from pipelines.runtime.ray.cluster import ensure_connection
from pipelines.runtime.ray.outbox import Outbox
from pipelines.runtime.reuse.earlier import find_training
from pipelines.runtime.reuse.resumption import Resumption
from pipelines.runtime.tracking import curves, tracked
from pipelines.support import settings
from pipelines.support.console import status
from pipelines.support.console.notes import Note, show
from pipelines.support.disk import files
from pipelines.support.errors import Diverged
from pipelines.training import (
    failures,
    history,
    loop,  # noqa: F401  the workers run it, so the stage's fingerprint must have it
    saved_network,
    search,
)
from pipelines.training.monitoring import NEIGHBOURS_GAIN, Points
from pipelines.training.optimisation import own_schedule, schedules
from pipelines.training.optimisation.selection import describe
from pipelines.training.saved_network import Record
from pipelines.training.state import final_weights, load
from pipelines.training.task_protocol import Task
from pipelines.training.validation import long_clip, split_of
from stages.common import ROOT


def train(
    stage: Stage,
    loaded: Params,
    build: Callable[[], Task],
    schedule: BaseTraining,
    create: Callable[[], Network],
    record: Record,
    out: Path,
    headline: Callable[[int], str],
    is_point: bool = False,
) -> None:
    """Train a network, resume its training or reuse a finished one, and write it to `out`.

    Args:
        stage, loaded: the running stage and the contents of params.yaml, from `begin`.
        build: creates the training task. Every worker calls it.
        schedule: the recipe, with the number of steps.
        create: creates the network that gets the final weights. It runs on a worker too.
        record: the network's record so far, with at least `name`, `params` and `notes`. The run
            key, the device and the outcome of the training are added.
        out: the folder for the weights and the record.
        headline: takes the number of steps done, and returns the first note of the record, such as
            "trained for 500 steps on reds/bi_x4".
        is_point: whether it is a point of a search. Most of those are meant to be poor, so none
            gets a warning or a place among MLflow's models.

    Raises:
        VSRError: the recipe does not fit the clips, MLflow does not answer before or after the
            training, the training fails, or an input changed meanwhile.
    """
    earlier = find_training(stage)
    if earlier and search.has_diverged(earlier.record):
        raise Diverged(f"it repeats {earlier.record['name']}, which diverged: lower `rate`.")
    # Errors in the recipe surface here, before the training waits for its GPUs.
    inspected = placement.on_worker(partial(_inspect, build, schedule))
    task_notes, long, split, is_extensible, parameters = inspected
    show(task_notes)
    tracking.preflight()
    # `validate_every` is usually no part of the run key, and must then not change the record.
    ignored = idle(record["params"])
    recorded_params = {key: value for key, value in record["params"].items() if key not in ignored}
    is_trial = ledger.is_trial()
    later_notes = [*record["notes"], *task_notes]

    def all_notes(steps: int, ending: list[str]) -> list[str]:
        return [headline(steps), *ending, *later_notes]

    record = {
        **record,
        "run_key": stage.run_key,
        "params": recorded_params,
        "notes": all_notes(schedule.iterations, []),
    }

    def save(file: Path, record: Record) -> tuple[Record, list[str], Points, bool]:
        """Save the final weights in `file` as a network in `out`, and test it on a long clip.

        `file` is the last training state, or the weights file of a reused training.

        Returns:
            The completed record; notes on how the training ended; the saved weights' scores as
            points for MLflow's curves; and whether the network restores clips, which a flow network
            does not.
        """
        if earlier:
            weights = load_file(files.local(file))
            outcome = earlier.record.get("kept")
            failed = earlier.record.get("failures", [])
            steps_ran = earlier.record.get("steps_ran")
            validated = history.of_record(earlier.record)
        else:
            state = load(file)
            weights = final_weights(state)
            steps_ran = state.get("steps_ran")
            validated = history.of_state(state, schedule)
            outcome = state.get("selection", {}).get("outcome")
            # The few steps of a trial show nothing, and an earlier release's state has no evidence.
            evidence = None if is_trial or is_point else state.get("evidence")
            failed = (
                failures.find(schedule, outcome, evidence, with_scores=split != "test")
                if evidence
                else []
            )
        network = create()
        network.load_state_dict(weights)
        keep_best = getattr(schedule, "keep", None) == "best"
        steps = outcome["steps"] if outcome else schedule.iterations
        notes = [f"warning: {failure}" for failure in failed]
        if steps_ran:
            record["steps_ran"] = steps_ran
        if failed:
            record["failures"] = failed
        if outcome:
            collapse = failures.margins(schedule).collapse
            if selection := describe(outcome, schedule.iterations, keep_best, split, collapse):
                record["kept"] = outcome
            notes += selection
        record["notes"] = all_notes(steps, notes)
        psnr = outcome["psnr"] if outcome else None
        if earlier:
            psnr = earlier.record.get("validation_psnr", psnr)
        if psnr is not None and split == "validation":
            record["validation_psnr"] = psnr
        if split == "validation":
            record.update(validated)
        points: Points = {}
        if (gain := validated.get("neighbours_gain")) is not None:
            points[steps] = {f"{split}/{NEIGHBOURS_GAIN}": gain}
        if long is not None and (loss := long.try_loss(network)) is not None:
            points.setdefault(steps, {})[f"{split}/long_clip_loss"] = loss
            show(diverging := long_clip.describe(loss))
            record["notes"] += diverging
        return saved_network.write(out, network, record), notes, points, network.restores

    with nullcontext() if earlier or settings.IN_PROCESS.get() else ensure_connection():
        run = tracked.training(record, stage.inputs, loaded)
        with run.working():
            if earlier:
                file = earlier.weights
                record["device"] = earlier.record.get("device")
                run.tag({"vsr.reused": earlier.record["run_key"]})
                run.curves(curves.recall(ROOT, earlier.record["run_key"]))
            else:
                resumption = Resumption(stage, schedule.iterations, is_extensible)
                resumption.take_over(run, split)
                file = trainer.run(
                    build,
                    schedule,
                    name=stage.run_key,
                    storage=stage.work.parent,
                    parameters=parameters,
                    tracker=run,
                )
                record["device"] = devices_used.of(stage.work)
            verify(stage)
            if not earlier:
                resumption.keep()
            record, notes, points, restores = placement.on_worker(partial(save, file, record))
            outbox = Outbox(run, stage.work / trainer.UNSENT)
            outbox.curves(points)
            outbox.flush()
            curves.keep(ROOT, stage.run_key, run)
            run.tag(
                tracking.device_tags(device=record["device"])
                | tracked.outcome_tags(record, schedule.iterations)
            )
            # Only networks that restore clips are registered as models, not the flow networks
            # inside them.
            registered = tracked.MODEL if restores and not is_point else None
            tracking.register_model(
                run,
                record["name"],
                str((out / saved_network.WEIGHTS).relative_to(ROOT)),
                record["sha256"],
                registered=registered,
            )
    if notes and "failures" not in record:
        print("; ".join(notes))
    if earlier:
        status.say_reused(
            f"reused the finished training of {earlier.record['name']}, which read the same inputs"
        )
    if "failures" in record:  # the last line is the one that `vsr repro` shows as the result
        print("; ".join(notes))


def _inspect(
    build: Callable[[], Task], schedule: BaseTraining
) -> tuple[list[Note], long_clip.LongClip | None, str, bool, int]:
    """Build a task once, to find errors early and to read what the stage needs from it.

    Returns:
        The task's notes, such as the clips that it leaves out; the excerpt with which the trained
        network is tested on a long clip, or None if it is not recurrent; the name of the split that
        it is validated on, see `split_of`; whether a longer training would take the same steps; and
        the number of parameters of its networks, frozen ones included.
    """
    task = build()
    is_extensible = not schedules.has_cosine_over_all_steps(schedule)
    for learning in schedules.learnings_of(schedule):
        is_extensible &= not own_schedule.depends_on_length(learning, schedule.iterations)
    notes = getattr(task, "notes", [])
    parameters = sum(each.numel() for one in task.learners for each in one.network.parameters())
    split = split_of(task.views, schedule)
    return notes, long_clip.LongClip.of(task), split, is_extensible, parameters

"""Runs a training for the stages `start` and `train`: on Ray Train, tracked in MLflow."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import nullcontext
from pathlib import Path

from safetensors.torch import load_file

from models import Network
from pipelines.params import Params, Schedule
from pipelines.runtime import tracking
from pipelines.runtime.dvc import finished, lineage
from pipelines.runtime.dvc.lineage import Stage, verify
from pipelines.runtime.ray import devices_used, trainer
from pipelines.runtime.ray.cluster import connect
from pipelines.runtime.ray.outbox import Outbox
from pipelines.runtime.tracking import tracked
from pipelines.support import settings
from pipelines.support.notes import show
from pipelines.training import saved_network
from pipelines.training.loop import Task
from pipelines.training.optimisation.selection import describe
from pipelines.training.state import final_weights, load
from pipelines.training.validation import long_clip
from stages.common import ROOT


def train(
    stage: Stage,
    loaded: Params,
    build: Callable[[], Task],
    schedule: Schedule,
    network: Network,
    record: saved_network.Record,
    out: Path,
    headline: Callable[[int], str] | None = None,
) -> None:
    """Train a network, resume its training or reuse a finished one, and write it to `out`.

    Args:
        headline: gives the first note of the record, for the number of steps that were taken.

    Raises:
        VSRError: the recipe does not fit the clips, MLflow does not answer before or after the
            training, the training fails, or an input changed meanwhile.
    """
    earlier = finished.find_training(stage)
    # Build the task once here, so that errors in the recipe surface before any worker starts.
    task = build()
    task_notes = getattr(task, "notes", [])
    long = long_clip.LongClip.of(task)
    del task  # its networks would occupy memory throughout the training
    show(task_notes)
    tracking.preflight()
    recorded_params = {
        key: value
        for key, value in record["params"].items()
        if key != f"training.{lineage.VALIDATE_EVERY}"
    }
    later_notes = [*record["notes"], *task_notes]

    def all_notes(steps: int, ending: list[str]) -> list[str]:
        return [*([headline(steps)] if headline else []), *ending, *later_notes]

    record = {
        **record,
        "run_key": stage.run_key,
        "params": recorded_params,
        "notes": all_notes(schedule.iterations, []),
    }
    with nullcontext() if earlier or settings.IN_PROCESS.get() else connect():
        run = tracked.training(record, stage.inputs, loaded)
        with run.working():
            if earlier:
                weights = load_file(earlier.weights)
                outcome, device = earlier.record.get("kept"), earlier.record.get("device")
                run.tag({"vsr.reused": earlier.record["run_key"]})
            else:
                state = load(
                    trainer.run(
                        build, schedule, name=stage.run_key, storage=stage.work.parent, tracker=run
                    )
                )
                weights = final_weights(state)
                outcome, device = (
                    state.get("selection", {}).get("outcome"),
                    devices_used.of(stage.work),
                )
            verify(stage)
            network.load_state_dict(weights)
            notes = (
                describe(outcome, schedule.iterations, getattr(schedule, "keep", None) == "best")
                if outcome
                else []
            )
            if outcome and notes:
                record |= {"kept": outcome, "notes": all_notes(outcome["steps"], notes)}
            outbox = Outbox(run, stage.work / trainer.UNSENT)
            if long is not None:
                loss = long.loss(network)
                steps = outcome["steps"] if outcome else schedule.iterations
                outbox.curves({steps: {"validation/long_clip_loss": loss}})
                show(diverging := long_clip.describe(loss))
                record["notes"] += diverging
            record = saved_network.write(out, network, {**record, "device": device})
            outbox.flush()
            run.tag(
                tracking.device_tags(device=record["device"])
                | tracked.outcome_tags(record, schedule.iterations)
            )
            # Only networks that restore clips are registered as models, not the flow networks
            # inside them.
            registered = tracked.MODEL if network.restores else None
            tracking.register_model(
                run,
                record["name"],
                str((out / saved_network.WEIGHTS).relative_to(ROOT)),
                record["sha256"],
                registered=registered,
            )
    if notes:
        print("; ".join(notes))
    if earlier:
        print(
            f"reused the finished training of {earlier.record['name']}, which read the same inputs"
        )

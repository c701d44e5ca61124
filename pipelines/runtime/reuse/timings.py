"""Times a network only once on each machine, if several experiments have the same layers.

The seeds of one training are such a case: their weights differ, but that costs no time. dvc.lock
does not record the machine, so the timings are kept in `.vsr/timings/`. Without that folder, each
stage `measure` times its own network.
"""

from __future__ import annotations

import json
import os
import platform
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import replace

from pipelines.evaluation.results import Cost, Record, Timing
from pipelines.graph.key import Key
from pipelines.runtime.dvc.lineage import Stage
from pipelines.runtime.reuse import earlier
from pipelines.support import settings
from pipelines.support.console import status
from pipelines.support.disk import atomic
from pipelines.support.machine.cpu import all_threads


class _Shared(Record):
    """A timing, and the stages that have used it."""

    cost: Cost
    timing: Timing
    stages: list[str]


def shared(
    stage: Stage, shapes: Mapping[str, object], measure: Callable[[], tuple[Cost, Timing]]
) -> tuple[Cost, Timing]:
    """Return what another stage has measured under the same key, or call `measure`.

    Under `dvc repro --force`, a stage that has used this timing before measures again.

    Args:
        stage: the running stage.
        shapes: what the time depends on in the stage's inputs, as JSON values.
    """
    file = stage.root / ".vsr" / "timings" / f"{_key(stage, shapes).digest}.json"
    shared = None
    with suppress(OSError, ValueError):
        shared = _Shared.model_validate_json(file.read_bytes())
    if shared and not (settings.FORCED.get() and stage.name in shared.stages):
        status.say_reused(
            f"reused the timing of {shared.stages[0]}, with the same network and frame size"
        )
    else:
        cost, timing = measure()
        shared = _Shared(cost=cost, timing=timing, stages=[])
    shared.stages.append(stage.name)
    file.parent.mkdir(parents=True, exist_ok=True)
    atomic.write(file, shared.model_dump_json().encode())
    return shared.cost, shared.timing


def _key(stage: Stage, shapes: Mapping[str, object]) -> Key:
    """The stage's key, with `shapes` and this machine in place of its inputs."""
    address = os.environ.get("RAY_ADDRESS")
    machine = {
        "host": platform.node(),
        "cluster": address if address != settings.OWN_CLUSTER.get() else None,
        "gpus": [settings.GPUS.get(), os.environ.get("CUDA_VISIBLE_DEVICES")],
        "threads": all_threads(),
    }
    inputs = {"shapes": json.dumps(shapes, sort_keys=True), "machine": json.dumps(machine)}
    key = earlier.key_of(stage)
    # `shapes` has the one scale of this timing, so the stage's other scales do not count.
    settings_used = {name: value for name, value in key.settings.items() if name != "scales"}
    return replace(key, settings=settings_used, inputs=inputs)

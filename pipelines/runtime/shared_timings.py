"""Lets `measure` stages share a timing, such as those of one network's seeds."""

from __future__ import annotations

import json
import os
import platform
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from pipelines.results import Cost, Record, Timing
from pipelines.support import atomic, digests, settings
from pipelines.support.cpu import all_threads


class _Shared(Record):
    cost: Cost
    timing: Timing
    stages: list[str]


def shared(
    root: Path, stage: str, subject: object, measure: Callable[[], tuple[Cost, Timing]]
) -> tuple[Cost, Timing]:
    """Return what another stage measured of the same subject in the same place, or call `measure`.

    Under `dvc repro --force`, a stage that has used this timing before measures again.

    Args:
        root: the workspace.
        stage: the name of the running stage.
        subject: all that the time depends on apart from the machine, as JSON values.
    """
    address = os.environ.get("RAY_ADDRESS")
    cluster = address if address and address != settings.OWN_CLUSTER.get() else None
    gpus = settings.GPUS.get(), os.environ.get("CUDA_VISIBLE_DEVICES")
    key = json.dumps([subject, platform.node(), cluster, gpus, all_threads()], sort_keys=True)
    file = root / ".vsr" / "timings" / f"{digests.of_text(key)}.json"
    known = None
    with suppress(OSError, ValueError):
        known = _Shared.model_validate_json(file.read_bytes())
    if known and not (settings.FORCED.get() and stage in known.stages):
        print(f"reused the timing of {known.stages[0]}, with the same network and frame size")
    else:
        cost, timing = measure()
        known = _Shared(cost=cost, timing=timing, stages=[])
    known.stages.append(stage)
    file.parent.mkdir(parents=True, exist_ok=True)
    atomic.write(file, known.model_dump_json().encode())
    return known.cost, known.timing

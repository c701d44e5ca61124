"""Keeps the GPU times that a trial has measured, for the plans after it.

A time holds as long as its stage has the same network, code and samples. It is kept per step, clip
or frame, so it still holds for another number of them.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from contextlib import suppress
from pathlib import Path

from pipelines.runtime.scheduler.price.tasks import Task
from pipelines.support.disk import atomic

FILE = Path(".vsr", "trial.json")


def keep(root: Path, tasks: Iterable[Task], seconds: Mapping[str, float]) -> None:
    """Store a trial's forecast of the GPU `seconds` of each stage, beside those of earlier trials."""
    rates = read(root)
    for task in tasks:
        if seconds.get(task.stage) and task.amount and not task.unknown:
            rates[unit_of(task)] = seconds[task.stage] / task.amount
    (root / FILE).parent.mkdir(exist_ok=True)
    atomic.write(root / FILE, f"{json.dumps(rates, indent=0, sort_keys=True)}\n".encode())


def read(root: Path) -> dict[str, float]:
    """The GPU seconds by `unit_of`. They serve only estimates, so a damaged file counts as empty."""
    with suppress(OSError, ValueError, TypeError, AttributeError):
        return {unit: float(each) for unit, each in json.loads((root / FILE).read_bytes()).items()}
    return {}


def unit_of(task: Task) -> str:
    """Identifies the step, clip or frame of a task. Trainings that differ only in seed share it."""
    if task.schedule:
        return f"{task.key} {task.schedule.batch} {task.schedule.precision}"
    return task.key

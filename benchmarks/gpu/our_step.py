"""Times the steps of `loop.fit` with their data, in a process of `turns.measure`.

    python -m benchmarks.gpu.our_step METHOD SIZE STORES CHANGES

CHANGES is JSON for `tasks.task_of`. It also runs with the code of release 0.11.
"""

from __future__ import annotations

import json
import sys
from pathlib import Path

import torch

from benchmarks.gpu import tasks, turns
from pipelines.support.machine import numerics
from pipelines.training import loop

_THREADS = 4
_WARM_UP = 5


def main(method: str, size: str, stores: str, changes: str) -> None:
    """Train until enough steps are timed, and end the process."""
    device = "cuda" if torch.cuda.is_available() else "cpu"
    recipe = json.loads(changes)
    microbatch = recipe.pop("microbatch", None)
    task = tasks.task_of(method, size, Path(stores), **recipe)
    numerics.configure_training(_THREADS, task.training.precision, fixed_shapes=True)
    clock, begin_step = turns.StepClock(_WARM_UP), task.begin_step

    def time_step(step: int) -> None:
        if seconds := clock(step):
            updates = sys._getframe(1).f_locals["self"]  # only a finished training says this itself
            turns.finish(seconds=seconds, way=getattr(updates, "describe", str)())
        begin_step(step)

    task.begin_step = time_step  # type: ignore[method-assign]
    loop.fit(task, task.training, device=device, microbatch=microbatch)


if __name__ == "__main__":
    main(*sys.argv[1:])

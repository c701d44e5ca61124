"""`vsr repro` with nothing to do over `dvc repro`, in processor time, in a small workspace."""

from __future__ import annotations

import os
import tempfile
from functools import partial
from pathlib import Path

from benchmarks.pipeline import workspace
from benchmarks.support.timing import best

COMMANDS = {"vsr repro": "pipelines.cli", "dvc repro": "dvc"}


def main() -> dict[str, float]:
    """Print the seconds, which include those of child processes, and return their ratio."""
    with tempfile.TemporaryDirectory() as folder:
        root = workspace.create(Path(folder), clips=2, frames=4, size=(64, 96))
        _repro(root, COMMANDS["vsr repro"])
        runs = {name: partial(_repro, root, module) for name, module in COMMANDS.items()}
        seconds = best(runs, rounds=3, clock=_of_children)
    for name, taken in seconds.items():
        print(f"  {name} {taken:.1f} s")
    return {"vsr repro": seconds["vsr repro"] / seconds["dvc repro"]}


def _repro(root: Path, module: str) -> None:
    workspace.finish(root, workspace.start(root, [module, "repro"], VSR_IN_PROCESS="1"))


def _of_children() -> float:
    times = os.times()
    return times.children_user + times.children_system

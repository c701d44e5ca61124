"""Times some work with the code on `PYTHONPATH`, and prints the seconds as JSON.

`benchmarks.earlier_release` runs this file with two releases, so it uses only names that both have.
"""

from __future__ import annotations

import json
import re
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from statistics import median

import numpy as np
import torch

from benchmarks.pipeline import workspace
from benchmarks.step_memory import _Noise
from pipelines import params
from pipelines.support.machine.cpu import keep_freed_memory
from pipelines.training import loop
from pipelines.training.restoration import Restoration
from pipelines.training.tasks import initial_network

PROFILES = {
    "DCGU": ("basicvsr_plusplus_dcgu", "small"),
    "SDATC, denoiser": ("sdatc_mini", "small_denoiser"),
    "SDATC, decoder": ("sdatc_mini", "small"),
    "STAR": ("star_mini", "small"),
}
STEPS = 8


def steps() -> dict[str, float]:
    """The processor seconds of a training step of each small network, on one random sample."""
    keep_freed_memory()
    torch.set_num_threads(1)
    methods = params.load().methods
    return {f"step of {name}": _step(*keys, methods) for name, keys in PROFILES.items()}


def _step(method: str, name: str, methods: dict[str, dict[str, params.Profile]]) -> float:
    profile = methods[method][name]
    assert profile.training is not None
    changes = {"iterations": STEPS, "batch": 1, "degradation": None, "keep": None}
    training = profile.training.model_copy(update=changes)
    network = initial_network(method, profile.options, training, None)
    task = Restoration(network, training, _Noise(network, training, torch.device("cpu")))  # type: ignore[arg-type]
    ends: list[float] = []
    loop.fit(task, training, on_log=lambda *_: ends.append(time.process_time()))
    return float(np.median(np.diff(ends)))


def stages() -> dict[str, float]:
    """The median seconds of the stages of a `dvc repro` whose two tiny frames take no time."""
    with tempfile.TemporaryDirectory() as folder:
        root = workspace.create(Path(folder), clips=1, frames=2, size=(64, 64))
        command = [str(Path(sys.executable).with_name("dvc")), "repro"]
        with subprocess.Popen(command, cwd=root, stdout=subprocess.PIPE, text=True) as dvc:
            assert dvc.stdout is not None
            starts = [time.perf_counter() for line in dvc.stdout if re.match("Running stage", line)]
        assert dvc.returncode == 0, "dvc repro has failed"
    return {"stage of dvc repro": median(np.diff(starts))}


if __name__ == "__main__":
    print(json.dumps(steps() | stages()))

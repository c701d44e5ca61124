"""Seconds that each patch of DVC and Ray saves per use: `python -m benchmarks.pipeline.shortcuts`.

Run it in a workspace that has results, because DVC's costs grow with dvc.lock. It runs the stage
`code` again.
"""

from __future__ import annotations

import os
import subprocess
import sys
import tempfile
from collections.abc import Callable
from contextlib import nullcontext
from functools import partial

import ray
from ray.train import RunConfig
from ray.train.torch import TorchTrainer

from benchmarks.support.timing import best
from pipelines import params
from pipelines.runtime.ray.cluster import connect
from pipelines.runtime.scheduler import running
from pipelines.runtime.shortcuts import fork_server
from pipelines.runtime.shortcuts.local_ray import local_ray
from pipelines.runtime.shortcuts.loopback import on_loopback
from pipelines.runtime.shortcuts.ray_train import LeanTrainer
from pipelines.runtime.shortcuts.rendezvous import LoopbackConfig

# Ray's dashboard asks the metadata services of clouds. A closed port keeps that on this machine.
_OFFLINE = {"http_proxy": "http://127.0.0.1:9", "no_proxy": "127.0.0.1,localhost,::1"}


def main() -> None:
    """Print the seconds of one use of each patch, without and with it."""
    os.environ.update(_OFFLINE)
    python = partial(_run, sys.executable)
    stage = "repro", "--single-item", "--force", "code"
    _compare("dvc_command", lambda on: python("-m", running.DVC if on else "dvc", *stage))
    _compare("local_ray", _cluster)
    with connect():
        pythons = sys.executable, str(fork_server.forked_python())
        _compare("fork_server", lambda on: _run(pythons[on], "-m", "stages.degrade", "--help"))
        _compare("ray_train", _training)


def _compare(patch: str, use: Callable[[bool], None]) -> None:
    plain, patched = best({"off": partial(use, False), "on": partial(use, True)}, 3).values()
    print(f"{patch:<24}{plain:6.2f} s without, {patched:6.2f} s with", flush=True)


def _run(*command: str) -> None:
    subprocess.run(command, cwd=params.workspace(), stdout=subprocess.DEVNULL, check=True)


def _cluster(patched: bool) -> None:
    """Start a local cluster, run an empty task and stop it."""
    with on_loopback(), local_ray() if patched else nullcontext():
        ray.init("local", include_dashboard=False, logging_level="error")
        ray.get(ray.remote(lambda: None).remote())
        ray.shutdown()


def _training(patched: bool) -> None:
    """Run a training of no steps."""
    with tempfile.TemporaryDirectory() as folder:
        run = RunConfig(name="nothing", storage_path=folder)
        trainer = LeanTrainer if patched else TorchTrainer
        trainer(lambda: None, torch_config=LoopbackConfig(), run_config=run).fit()


if __name__ == "__main__":
    main()

"""`vsr debug` stops in every kind of a user's code, and nothing that a training stores names it."""

import os
import re
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

import numpy as np
import pytest

from pipelines.workspace import creation
from tests.support.front_door import put

CODE = """
import os
import torch
from torch.nn import functional as F

stopped = set()

def stop(kind):
    if os.environ.get("STOP_IN") and kind not in stopped:
        stopped.add(kind)
        breakpoint()
    return kind

def step(frame):
    stop("step")
    return frame

def prior(frame):
    stop("prior")
    return frame.mean(1, keepdim=True)

def augmentation(lr, hr):
    stop("augmentation")
    return lr, hr

def loss(restored, truth):
    stop("loss")
    return (restored - truth).abs().mean()

def metric(restored):
    stop("metric")
    return restored.mean()

class Optimiser(torch.optim.SGD):
    def step(self, closure=None):
        stop("optimiser")
        return super().step(closure)

class Schedule(torch.optim.lr_scheduler.LRScheduler):
    def get_lr(self):
        stop("schedule")
        return self.base_lrs

class Net(torch.nn.Module):
    def __init__(self):
        super().__init__()
        self.gain = torch.nn.Parameter(torch.ones(()))

    def forward(self, clip, guide):
        stop("network")
        frames = F.interpolate((self.gain * clip + 0 * guide).flatten(0, 1), scale_factor=4)
        return frames.unflatten(0, clip.shape[:2])
"""
METHODS = """
mine:
  plain:
    network: {class: "networks/secret_file.py:Net", scale: 4, takes: clip, priors: {guide: {channels: 1}}}
    training:
      inherits: basicvsr.small_muon
      iterations: 2
      batch: 1
      crop: 8
      clip_length: 2
      augment: [{code: "networks/secret_file.py:augmentation", takes: pair, changes: [lr, hr]}]
      losses: [{kind: own, code: "networks/secret_file.py:loss", takes: clip, weight: 1}]
      optimiser: {code: "networks/secret_file.py:Optimiser"}
      schedule: {code: "networks/secret_file.py:Schedule"}
"""
DEGRADATIONS = """
mine_x4: [{op: own, code: "networks/secret_file.py:step", takes: frame}, {op: bicubic, scale: 4}]
"""
PARAMS = """
version: 3
corpora:
  own: {kind: frames, source: ../clips, split: train, splits: {b: validation, c: test}}
degradations: [mine_x4]
priors:
  guide: {backend: own, code: "networks/secret_file.py:prior", takes: frame}
experiments:
  mine: {method: mine, profile: plain, corpus: own, degradation: mine_x4, prior: guide, start: scratch}
baselines: {}
metrics:
  level: {code: "networks/secret_file.py:metric", takes: frame, reference: false, better: lower}
tests:
  corpora:
    own: {split: test, passes: {window: 100, overlap: 10}, protocols: [y], metrics: [level]}
  degradations: [mine_x4]
"""
KINDS = {"step", "prior", "augmentation", "loss", "optimiser", "schedule", "network", "metric"}

pytestmark = pytest.mark.long


def debug(root, stage):
    """Run `vsr debug` in a terminal, print `kind` at every stop, and return all that it showed."""
    terminal, inside = os.openpty()
    command = [Path(sys.executable).with_name("vsr"), "debug", stage]
    # After an earlier test has started Ray in this process, the variable names Ray's debugger.
    environment = os.environ | {"STOP_IN": "1", "PYTHONBREAKPOINT": ""}
    streams = {"stdin": inside, "stdout": inside, "stderr": inside}
    with subprocess.Popen(command, cwd=root, env=environment, **streams) as process:
        os.close(inside)
        shown = ""
        answers = 0
        with suppress(OSError):  # Linux reports the end of a terminal as an error
            while chunk := os.read(terminal, 4096):
                shown += chunk.decode(errors="replace")
                while answers < shown.count("(Pdb)"):
                    os.write(terminal, b"continue\n" if answers % 2 else b"p 'in ' + kind\n")
                    answers += 1
    os.close(terminal)
    assert process.returncode == 0, shown
    return shown


@pytest.fixture(scope="module")
def debugged(tmp_path_factory):
    """A workspace whose method was trained and scored by `vsr debug`, and what that showed."""
    folder = tmp_path_factory.mktemp("debugging")
    generator = np.random.default_rng(0)
    for name in "abc":
        put(folder / "clips" / name, generator.integers(0, 256, (3, 64, 64, 3), np.uint8))
    creation.create(root := folder / "ws", creation.params_of(["starter"]).text)
    (root / "params.yaml").write_text(PARAMS)
    (root / "networks/secret_file.py").write_text(CODE)
    (root / "recipes/degradations.yaml").write_text(DEGRADATIONS)
    with (root / "recipes/methods.yaml").open("a") as file:
        file.write(METHODS)
    return root, debug(root, "score@mine-own-mine_x4")


def test_the_debugger_stops_in_every_kind(debugged):
    _, shown = debugged
    assert set(re.findall(r"'in (\w+)'", shown)) == KINDS


def test_the_weights_name_no_code(debugged):
    root, _ = debugged
    checkpoints = list((root / "data/trained/mine").glob("*.safetensors"))
    assert checkpoints
    for file in checkpoints:
        assert b"secret_file" not in file.read_bytes()

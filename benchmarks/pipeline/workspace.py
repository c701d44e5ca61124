"""A workspace whose stages the benchmarks run: folders of frames, restored by bicubic and by the
small BasicVSR with random parameters.
"""

from __future__ import annotations

import hashlib
import json
import os
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

import numpy as np
import torch

import models
from benchmarks.support import restoring
from pipelines import params
from pipelines.clips.video.images import encode_png
from pipelines.workspace import creation

CORPUS, DEGRADATION, NETWORK = "own", "bi_x4", "network"
PASSES = params.Passes(window=20, overlap=2)

_PARAMS = """
version: 3
corpora:
  own: {{kind: frames, source: frames, split: test}}
degradations: [bi_x4]
priors:
  motion: {{backend: dis, preset: medium, enlarge: 4}}
masks: {{}}
flows:
  motion: {{prior: motion, frames: lr/own/bi_x4}}
starts: {{}}
joins: {{}}
experiments: {{}}
baselines:
  bicubic: {{method: bicubic, profile: published, prior: none}}
  network: {{method: basicvsr, profile: small, prior: none, weights: ./network.safetensors, sha256: "{sha256}"}}
externals: {{}}
tests:
  corpora:
    own: {{split: test, passes: {passes}, protocols: [y, rgb], metrics: [psnr, ssim]}}
  degradations: [bi_x4]
suites:
  all: {{title: All, methods: [bicubic, network], corpora: [own], degradations: [bi_x4], metrics: [psnr, ssim]}}
"""


def create(root: Path, clips: int, frames: int, size: tuple[int, int] = (216, 384)) -> Path:
    """Make it in a new folder, with HR frames of this (height, width)."""
    texture = [encode_png(frame) for frame in restoring.texture(frames, *size)]
    for clip in range(clips):
        folder = root / "frames" / f"{clip:03d}"
        folder.mkdir(parents=True)
        for index, data in enumerate(np.roll(np.array(texture, object), clip)):
            (folder / f"{index:04d}.png").write_bytes(data)
    torch.manual_seed(0)
    models.save(
        models.create("basicvsr", **params.load().methods["basicvsr"]["small"].options),
        root / "network.safetensors",
    )
    sha256 = hashlib.sha256((root / "network.safetensors").read_bytes()).hexdigest()
    creation.create(
        root,
        _PARAMS.format(
            sha256=sha256, passes=PASSES.model_dump_json(exclude={"mirrored"}).replace(":", ": ")
        ),
    )
    return root


def stage(kind: str) -> str:
    """The name of the stage that restores or scores with the network."""
    return f"{kind}@{NETWORK}-{CORPUS}-{DEGRADATION}"


def start(root: Path, words: Sequence[str], **variables: str) -> subprocess.Popen[bytes]:
    """Start `python -P -m WORDS` there, with its output in a file."""
    path = f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"
    environment = {
        **os.environ,
        "PATH": path,
        "RAY_ADDRESS": "",
        "MLFLOW_TRACKING_URI": "",
        "DVC_NO_ANALYTICS": "1",
        **variables,
    }
    with (root / "output.log").open("wb") as log:
        return subprocess.Popen(
            [sys.executable, "-P", "-m", *words], cwd=root, env=environment, stdout=log, stderr=log
        )


def finish(root: Path, process: subprocess.Popen[bytes]) -> None:
    """Wait for a command.

    Raises:
        RuntimeError: it failed; has its output.
    """
    if process.wait():
        raise RuntimeError((root / "output.log").read_text())


def times(root: Path) -> dict[str, float]:
    """The seconds of each stage in its last `vsr repro`, including those of DVC."""
    return dict(json.loads((root / ".vsr" / "times.json").read_text()))

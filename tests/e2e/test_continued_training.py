"""A training that is made longer, killed and edited computes no step twice."""

import json
import re

import cv2
import pytest
import yaml
from skimage import data

from pipelines.training.monitoring import curves
from tests.support.project import workspace

pytestmark = [pytest.mark.long, pytest.mark.timeout(1800)]

NETWORK = """
import os
import signal

from torch import nn
from torch.nn import functional as F


class Tiny(nn.Module):
    def __init__(self):
        super().__init__()
        self.head = nn.Conv2d(3, 4, 3, padding=1)
        nn.init.dirac_(self.head.weight)  # a frozen part must not be random
        self.tail = nn.Conv2d(4, 48, 3, padding=1)

    def forward(self, frames):
        if self.training:
            with open(os.environ["STEPS"], "a") as file:
                file.write(".")
            if str(os.path.getsize(os.environ["STEPS"])) == os.environ.get("KILL_AT"):
                os.kill(os.getpid(), signal.SIGKILL)
        detail = F.pixel_shuffle(self.tail(self.head(frames)), 4)
        return F.interpolate(frames, scale_factor=4, mode="bicubic") + detail
"""
PARAMS = """
version: 3
corpora: {own: {kind: frames, source: ../clips, split: test, splits: {a: train, b: validation}}}
degradations: [bi_x4]
experiments:
  net: {method: tiny, profile: base, corpus: own, degradation: bi_x4, prior: none, start: scratch}
baselines: {}
tests:
  corpora:
    own: {split: test, passes: {window: 100, overlap: 10}, protocols: [y], metrics: [psnr]}
  degradations: [bi_x4]
"""
TRAINING = yaml.safe_load("""
{batch: 2, rate: 1.0e-2, validate_every: 10, crop: 8, clip_length: 1, precision: float32,
 initial: default, ema: 0.5, clip_gradients: 1, seed: 0, mirror: false, recompute: false,
 optimiser: {kind: adam, betas: [0.9, 0.99], decay: 0}, losses: [{kind: l1, weight: 1}],
 keep: best, groups: [{prefix: head., rate: 1, frozen: 30}], final_rate: 0,
 schedule: {code: torch.optim.lr_scheduler.StepLR, options: {step_size: 20, gamma: 0.5}}}
""")


def add_clip(root, name):
    folder = root.parent / "clips" / name
    folder.mkdir(parents=True)
    top = 60 * "abcde".index(name)
    for t in range(2):
        cv2.imwrite(str(folder / f"{t}.png"), data.coffee()[top : top + 48, t : t + 48])


def set_recipe(root, **changes):
    network = {"class": "networks/tiny.py:Tiny", "scale": 4, "takes": "image"}
    profile = {"network": network, "training": TRAINING | changes}
    (root / "recipes/methods.yaml").write_text(yaml.safe_dump({"tiny": {"base": profile}}))


def test_no_step_is_computed_twice(tmp_path):
    root, steps = tmp_path / "study", tmp_path / "steps"
    project = workspace(root, {"params.yaml": PARAMS, "networks/tiny.py": NETWORK})
    project.environment |= {"VSR_IN_PROCESS": "1", "VSR_TRAIN_CPUS": "1", "STEPS": str(steps)}
    weights = root / "data/trained/net/model.safetensors"
    for name in "abc":
        add_clip(root, name)

    def train(**environment):
        steps.write_text("")
        return project.start("vsr", "repro", "train@net", **environment).communicate()[0]

    set_recipe(root, iterations=25)
    said = train()
    assert weights.exists(), said

    set_recipe(root, iterations=100)
    said = train(KILL_AT="40")
    assert "Will be continued: net (25 of its 100 steps are done)" in said
    # The kill may come before the stage has printed the lines of this log.
    (log,) = root.glob(".vsr/work/*/progress.log")
    assert log.read_text().startswith("resuming at step 25/100") and not weights.exists()

    add_clip(root, "d")
    project.run("vsr", "repro", "ingest@own")
    assert "Nothing to remove" in project.run("vsr", "clean")
    said = train()
    assert "Will be resumed: net" in said
    assert int(re.search(r"resuming at step (\d+)/100", said)[1]) >= 50
    assert len(steps.read_text()) < 60
    assert not list((root / ".vsr/work").iterdir())
    continued, record = weights.read_bytes(), json.loads(weights.with_suffix(".json").read_text())
    points = curves.read(root, record["run_key"])
    assert all("validation/psnr" in points[step] for step in range(0, 101, 10))

    # The store that the training read is no longer in dvc.lock, so `dvc gc` deletes it.
    add_clip(root, "e")
    (root / "params.yaml").write_text(PARAMS.replace("kind: frames,", "kind: frames, fps: 30,"))
    project.run("vsr", "repro", "degrade@own-bi_x4")
    project.run("dvc", "gc", "--workspace", "--force")
    said = train()
    assert "Will be reused: net" in said and "reused the finished training" in said

    said = project.run("dvc", "repro", "--force", "--single-item", "train@net")
    assert "resuming" not in said and "step 100/100" in said
    assert weights.read_bytes() == continued
    again = json.loads(weights.with_suffix(".json").read_text())
    assert (again["kept"], again["history"]) == (record["kept"], record["history"])
    assert record["history"]["psnr"] == [points[n]["validation/psnr"] for n in range(0, 101, 10)]

    set_recipe(root, iterations=110, rate=0.02)
    said = project.run("vsr", "repro", "--dry", "train@net")
    assert "starts again at step 0, because training.rate was 0.01" in said
    assert "removed .vsr/states/" in project.run("vsr", "clean")

"""A user's degradation step and prior under `vsr repro`, compared with a plain loop over the same
clips.

Both sides are timed as whole commands, so ours includes starting Python, DVC, Ray and MLflow. The
plain loop is a script that calls the same function on every frame and saves each clip with NumPy.
"""

from __future__ import annotations

import argparse
import runpy
import tempfile
import time
from functools import partial
from pathlib import Path

import numpy as np
import torch

from benchmarks.pipeline import workspace
from benchmarks.support import restoring
from benchmarks.support.timing import best, table
from pipelines import params
from pipelines.clips.store import Store
from pipelines.clips.video.images import encode_png
from pipelines.workspace import creation

CLIPS = 16
FRAMES = 10
SIZE = (216, 384)

CODE = """
import torch
from torch.nn import functional as F

def smooth(planes, repeats):
    kernel = torch.full((planes.shape[1], 1, 5, 5), 1 / 25)
    for _ in range(repeats):
        blurred = F.conv2d(planes, kernel, padding=2, groups=planes.shape[1])
        planes = torch.lerp(planes, blurred, 1 / repeats)
    return planes

def degrade(frames, repeats):
    return F.avg_pool2d(smooth(frames, repeats), 4)

def describe(frames, repeats):
    return F.avg_pool2d(smooth(frames.repeat(1, 16, 1, 1), repeats), 2)

class Net(torch.nn.Module):
    def forward(self, frames, features):
        return F.interpolate(frames, scale_factor=4)
"""

LOOP = """
import sys
from pathlib import Path
import numpy as np, torch
from networks import mine

name, repeats, source, threads = sys.argv[1:]
torch.set_num_threads(int(threads))
Path(name).mkdir(exist_ok=True)
for file in sorted(Path(source).glob("*.npy")):
    results = []
    for frame in np.load(file):
        rgb = torch.from_numpy(frame).permute(2, 0, 1)[None].contiguous() / 255
        result = getattr(mine, name)(rgb, int(repeats))[0]
        if name == "degrade":
            result = (result * 255).round().clamp(0, 255).byte().permute(1, 2, 0)
        results.append(result.numpy())
    np.save(Path(name, file.name), np.stack(results))
"""

PARAMS = """
version: 3
corpora:
  own: {kind: frames, source: frames, split: test}
degradations: [mine]
priors:
  mine: {backend: own, code: "networks/mine.py:describe", takes: frame, stride: 2, options: {repeats: %d}}
experiments: {}
baselines:
  net: {method: net, profile: only, prior: mine}
tests:
  corpora:
    own: {split: test, passes: {window: 20, overlap: 2}, protocols: [y], metrics: [psnr]}
  degradations: [mine]
"""
RECIPES = """
mine: [{op: own, code: "networks/mine.py:degrade", takes: frame, scale: 4, options: {repeats: %d}}]
"""
METHODS = """
net:
  only:
    network: {class: "networks/mine.py:Net", scale: 4, takes: image, priors: {features: {channels: 48, stride: 2}}}
"""


def main(seconds: float = 60, cores: int = 1) -> dict[str, float]:
    """Print the times of both stages and of their plain loops, and return the ratios.

    Args:
        seconds: roughly how long each plain loop takes, if it uses all its cores.
        cores: the workers of a stage, and the threads of the plain loop.
    """
    with tempfile.TemporaryDirectory() as folder:
        root = Path(folder)
        repeats = _create(root, seconds * cores)
        # The stages before them are not timed.
        _run(root, cores, "pipelines.cli", "repro", "ingest@own")
        ratios = {}
        for name, source, stage in (
            ("degrade", "hr", "degrade@own-mine"),
            ("describe", "degrade", "prior@mine-own-mine"),
        ):
            loop = ("loop", name, str(repeats[name]), source, str(cores))
            commands = {
                "plain loop": partial(_run, root, cores, *loop),
                stage: partial(_run, root, cores, "pipelines.cli", "repro", stage),
            }
            ratios |= table(best(commands, rounds=1), "plain loop", CLIPS * FRAMES, of="frame")
        _check_results(root)
    return ratios


def _create(root: Path, seconds: float) -> dict[str, int]:
    """Make the workspace; return the `repeats` with which each function works for `seconds`."""
    texture = np.stack(list(restoring.texture(FRAMES, *SIZE)))
    (root / "hr").mkdir()
    for clip in range(CLIPS):
        frames = np.roll(texture, 7 * clip, axis=2)
        np.save(root / f"hr/{clip:03d}.npy", frames)
        (root / f"frames/{clip:03d}").mkdir(parents=True)
        for index, frame in enumerate(frames):
            (root / f"frames/{clip:03d}/{index:04d}.png").write_bytes(encode_png(frame))
    (root / "networks").mkdir()
    (root / "networks/mine.py").write_text(CODE)
    (root / "loop.py").write_text(LOOP)

    functions = runpy.run_path(str(root / "networks/mine.py"))
    threads = torch.get_num_threads()
    torch.set_num_threads(1)
    repeats = {}
    for name, scale in ("degrade", 1), ("describe", 4):
        frame = torch.rand(1, 3, SIZE[0] // scale, SIZE[1] // scale)
        call = partial(functions[name], frame, 50)
        per_repeat = best({name: call}, clock=time.process_time)[name] / 50
        repeats[name] = max(1, round(seconds / (CLIPS * FRAMES * per_repeat)))
    torch.set_num_threads(threads)

    texts = {
        params.FILES["recipes"]: RECIPES % repeats["degrade"],
        params.FILES["methods"]: METHODS,
    }
    creation.create(root, PARAMS % repeats["describe"], texts)
    return repeats


def _run(root: Path, cores: int, *words: str) -> None:
    process = workspace.start(root, words, VSR_WORKERS=str(cores), PYTHONPATH=str(root))
    workspace.finish(root, process)


def _check_results(root: Path) -> None:
    """Check that the stages and the loops have computed the same."""
    lr = Store(root / "data/lr/own/mine")
    prior = Store(root / "data/priors/mine/lr/own/mine")
    for clip in lr.names():
        assert np.abs(lr.read(clip).astype(int) - np.load(root / f"degrade/{clip}.npy")).max() <= 1
        features = prior.read(clip, column="own")
        assert np.allclose(features, np.load(root / f"describe/{clip}.npy"), atol=1.5 / 255)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=float, default=60, help="the work of each plain loop")
    parser.add_argument("--cores", type=int, default=1, help="workers, and the loop's threads")
    main(**vars(parser.parse_args()))

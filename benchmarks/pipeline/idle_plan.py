"""Processor time of `vsr repro --dry` in finished workspaces of 20 and of 200 experiments.

    python -m benchmarks.pipeline.idle_plan [--against OTHER/bin]

One experiment is trained and tested. The others get copies of its outputs and of its entries in
dvc.lock, since the plan reads no weights. `--against` also measures another installation of vsr.
"""

from __future__ import annotations

import argparse
import json
import os
import resource
import shutil
import statistics
import subprocess
import sys
import tempfile
from pathlib import Path

import yaml

from benchmarks.support import restoring
from pipelines.clips.video.images import encode_png

SIZES = (20, 200)
REPEATS = 3
FIRST = "net000"

_PARAMS = f"""
version: 3
corpora:
  own: {{kind: frames, source: ../clips, split: train, splits: {{b: test}}}}
degradations: [bi_x4]
experiments:
  {FIRST}: {{method: mine, profile: quick, corpus: own, degradation: bi_x4, prior: none, start: scratch}}
baselines: {{}}
tests:
  corpora:
    own: {{split: test, passes: {{window: 10, overlap: 0}}, protocols: [y], metrics: [psnr]}}
  degradations: [bi_x4]
"""
_RECIPE = """
mine:
  quick:
    network: {class: "networks/mine.py:Net", scale: 4, takes: image}
    training: {inherits: basicvsr.small, iterations: 2, batch: 2, crop: 8, clip_length: 1, groups: []}
"""
_NETWORK = """from torch import nn


def Net():
    return nn.Sequential(nn.Conv2d(3, 48, 1), nn.PixelShuffle(4))
"""


def run(programs: Path, root: Path, *command: str) -> tuple[str, float]:
    """Run a command of an installation; return its output and its processor seconds."""
    environment = {key: value for key, value in os.environ.items() if key != "PYTHONPATH"}
    environment |= {"PATH": f"{programs}{os.pathsep}{os.environ['PATH']}", "VSR_IN_PROCESS": "1"}
    environment |= {"DVC_NO_ANALYTICS": "1", "VSR_OFFLINE": "1"}
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    done = subprocess.run(command, cwd=root, env=environment, capture_output=True, text=True)
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    if done.returncode:
        raise RuntimeError(done.stdout + done.stderr)
    return done.stdout, after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime


def create(programs: Path, folder: Path) -> Path:
    """Make a workspace with one finished experiment."""
    for number, clip in enumerate("ab"):
        (folder / "clips" / clip).mkdir(parents=True)
        for index, frame in enumerate(restoring.texture(3, 128, 64)):
            (folder / "clips" / clip / f"{index}.png").write_bytes(
                encode_png(frame[64 * number :][:64])
            )
    run(programs, folder, "vsr", "init", "workspace")
    root = folder / "workspace"
    (root / "params.yaml").write_text(_PARAMS)
    (root / "networks/mine.py").write_text(_NETWORK)
    with (root / "recipes/methods.yaml").open("a") as recipes:
        recipes.write(_RECIPE)
    run(programs, root, "dvc", "repro")
    return root


def multiply(programs: Path, root: Path, count: int) -> None:
    """Give a finished workspace `count` finished experiments, each with its own seed."""
    tree = yaml.safe_load((root / "params.yaml").read_text())
    lock = yaml.safe_load((root / "dvc.lock").read_text())
    first = json.dumps({name: entry for name, entry in lock["stages"].items() if FIRST in name})
    for seed in range(len(tree["experiments"]), count):
        name = f"net{seed:03d}"
        tree["experiments"][name] = tree["experiments"][FIRST] | {"seed": seed}
        copies = json.loads(first.replace(FIRST, name))
        copies[f"train@{name}"]["params"]["params.yaml"][f"experiments.{name}"]["seed"] = seed
        lock["stages"] |= copies
        for outputs in "data/trained", "data/restored", "results":
            shutil.copytree(root / outputs / FIRST, root / outputs / name)
    (root / "params.yaml").write_text(yaml.safe_dump(tree))
    (root / "dvc.lock").write_text(yaml.safe_dump(lock))
    run(programs, root, "dvc", "commit", "--force", "code", "check", "report")


def measure(programs: Path, folder: Path) -> dict[int, float]:
    """The median processor seconds of an idle plan, by the number of experiments."""
    root = create(programs, folder)
    seconds = {}
    for count in SIZES:
        multiply(programs, root, count)
        # The first run also hashes the copies.
        _, *runs = (run(programs, root, "vsr", "repro", "--dry") for _ in range(REPEATS + 1))
        if any("up to date" not in said for said, _ in runs):
            raise RuntimeError(f"the workspace is not finished: {runs[0][0]}")
        seconds[count] = statistics.median(spent for _, spent in runs)
        print(f"{programs}: {count} experiments, {seconds[count]:.1f} s", flush=True)
    return seconds


def main(against: Path | None = None) -> dict[str, float]:
    """Print the times, and return their ratios."""
    few, many = SIZES
    with tempfile.TemporaryDirectory() as folder:
        ours = measure(Path(sys.executable).parent, Path(folder, "ours"))
        ratios = {f"{many} experiments against {few}": ours[many] / ours[few]}
        if against:
            theirs = measure(against.absolute(), Path(folder, "theirs"))
            ratios[f"{many} experiments against the other installation"] = ours[many] / theirs[many]
    for case, ratio in ratios.items():
        print(f"{case}: {ratio:.2f}")
    return ratios


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("--against", type=Path, help="the folder with another `vsr` and `dvc`")
    main(parser.parse_args().against)

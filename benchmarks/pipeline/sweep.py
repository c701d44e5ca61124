"""A sweep of six learning rates through DVC's queue, on two workers and on one.

Each point trains the small BasicVSR for 60 steps. Both sweeps use the default settings, so a single
worker's training has all cores, and two workers have half each. The time is that of
`dvc exp run --run-all`, including the start of the workers and of their Ray cluster. The clips are
ingested and degraded beforehand.
"""

from __future__ import annotations

import json
import sys
import tempfile
import time
from pathlib import Path

import psutil

from benchmarks.pipeline import workspace
from benchmarks.support import restoring
from pipelines import params
from pipelines.clips.video.images import encode_png
from pipelines.workspace import creation, yaml_editor

STEPS = 60
RATES = "1e-4,2e-4,5e-4,1e-3,2e-3,5e-3"

_PARAMS = """
version: 3
corpora:
  own: {kind: frames, source: ../frames, split: train, splits: {c: validation, d: test}}
degradations: [bi_x4]
experiments:
  net: {method: basicvsr, profile: small, corpus: own, degradation: bi_x4, prior: none, start: scratch}
baselines: {}
tests:
  corpora:
    own: {split: test, passes: {window: 100, overlap: 10}, protocols: [y], metrics: [psnr]}
  degradations: [bi_x4]
"""


def main(steps: int = STEPS) -> dict[str, float]:
    """Print the seconds of both sweeps, and return their ratio."""
    seconds = {}
    for workers in (1, 2):
        # A workspace each, or the second sweep would reuse the trainings of the first.
        with tempfile.TemporaryDirectory() as folder:
            seconds[workers] = _sweep(_create(Path(folder), steps), workers)
        print(f"  workers: {workers}   {seconds[workers]:5.1f} s", flush=True)
    ratio = seconds[2] / seconds[1]
    print(f"  two workers / one: {ratio:.2f}")
    return {"two workers / one": ratio}


def _create(folder: Path, steps: int) -> Path:
    """Make a workspace with four clips, and compute all that its training needs."""
    frames = restoring.texture(10, 4 * 192, 192)
    for number, clip in enumerate("abcd"):
        (folder / "frames" / clip).mkdir(parents=True)
        for index, frame in enumerate(frames):
            data = encode_png(frame[192 * number :][:192])
            (folder / "frames" / clip / f"{index:04d}.png").write_bytes(data)
    root = folder / "workspace"
    creation.create(root, _PARAMS)
    file = root / params.FILES["methods"]
    methods = yaml_editor.values_of(file.read_text())
    methods["basicvsr"]["small"]["training"]["iterations"] = steps
    file.write_text(yaml_editor.with_values(file.read_text(), methods))
    creation.commit(root)
    _dvc(root, "repro", "degrade@own-bi_x4")
    return root


def _sweep(root: Path, workers: int) -> float:
    """Queue the points, and return the seconds in which the workers run them.

    Raises:
        RuntimeError: a command failed, or a point has no validation score.
    """
    rates = f"recipes/methods.yaml:basicvsr.small.training.rate={RATES}"
    _dvc(root, "exp", "run", "--queue", "--name", "rate", "-S", rates, "train@net")
    began = time.monotonic()
    _dvc(root, "exp", "run", "--run-all", "--jobs", str(workers))
    seconds = time.monotonic() - began
    log = (root / "output.log").read_text()
    _dvc(root, "exp", "show", "--json")
    _wait_for_background(root)
    if _count_scores(json.loads((root / "output.log").read_text())) != len(RATES.split(",")):
        raise RuntimeError(log)
    return seconds


def _count_scores(commits: list[dict]) -> int:
    """The number of experiments with a validation score in the output of `dvc exp show --json`."""
    count = 0
    for commit in commits:
        for experiment in commit["experiments"] or []:
            count += "validation_psnr" in json.dumps(experiment["revs"][0]["data"]["metrics"])
    return count


def _wait_for_background(root: Path) -> None:
    """Wait until the queue's idle workers and its cluster have ended, as they do by themselves."""
    in_workspace = [
        process
        for process in psutil.process_iter(["cwd"])
        if Path(process.info["cwd"] or "/").is_relative_to(root.resolve())
    ]
    psutil.wait_procs(in_workspace, timeout=20)


def _dvc(root: Path, *words: str) -> None:
    identity: dict[str, str] = {}
    for role in ("AUTHOR", "COMMITTER"):
        identity |= {f"GIT_{role}_NAME": "benchmark", f"GIT_{role}_EMAIL": "benchmark@localhost"}
    workspace.finish(root, workspace.start(root, ["dvc", *words], **identity))


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))

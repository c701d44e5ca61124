"""Stages that only wait, two at a time, and a pipeline with nothing to do, against `dvc repro`."""

from __future__ import annotations

import os
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from pipelines.params import ROOT

WAITING, SECONDS = 12, 5
DONE = 200
PIPELINE = """
stages:
  stage:
    foreach: {names}
    do:
      cmd: sleep {seconds} && echo ${{item}} > ${{item}}
      outs: ["${{item}}"]
"""
COMMANDS = {
    "dvc repro": ["-m", "dvc", "repro"],
    "vsr repro": [
        "-c",
        "from pathlib import Path; from pipelines.runtime.scheduler.repro import repro; assert repro(Path(), 2)",
    ],
}


def main() -> dict[str, float]:
    """Print the seconds of both commands. Return those of `vsr repro` relative to those of
    `dvc repro`.
    """
    with tempfile.TemporaryDirectory() as folder:
        waiting = {
            name: _seconds(command, _project(Path(folder, name), WAITING, SECONDS))
            for name, command in COMMANDS.items()
        }
        done = _project(Path(folder, "done"), DONE, 0)
        for (
            command
        ) in COMMANDS.values():  # the first `vsr repro` in a workspace also analyses the code
            _seconds(command, done)
        nothing = {name: _seconds(command, done) for name, command in COMMANDS.items()}
    ratios = {}
    for case, seconds in {
        f"{WAITING} stages of {SECONDS} s": waiting,
        f"{DONE} stages, nothing to do": nothing,
    }.items():
        ratios[case] = seconds["vsr repro"] / seconds["dvc repro"]
        print(
            f"  {case:<28}"
            + "".join(f"{name} {taken:6.1f} s   " for name, taken in seconds.items())
        )
    return ratios


def _project(root: Path, count: int, seconds: int) -> Path:
    """A DVC repository with that many independent stages."""
    root.mkdir()
    subprocess.run(["git", "init", "--quiet"], cwd=root, check=True)
    _run(["-m", "dvc", "init", "--quiet"], root)
    names = [f"file{number}" for number in range(count)]
    (root / "dvc.yaml").write_text(PIPELINE.format(names=names, seconds=seconds))
    return root


def _seconds(command: list[str], root: Path) -> float:
    start = time.perf_counter()
    _run(command, root)
    return time.perf_counter() - start


def _run(command: list[str], root: Path) -> None:
    environment = {
        **os.environ,
        "PYTHONPATH": str(ROOT),
        "RAY_ADDRESS": "",
        "DVC_NO_ANALYTICS": "1",
    }
    subprocess.run(
        [sys.executable, *command], cwd=root, env=environment, capture_output=True, check=True
    )

"""Time and memory of the stages at ten times the clips and at ten times the frames, from 4 clips of
20 frames of 384x216.

All stages run on Ray under `vsr repro`, one at a time. Memory is the peak of the largest process, a
driver or a worker, without mapped files.
"""

from __future__ import annotations

import re
import tempfile
import time
from pathlib import Path

import psutil

from benchmarks.pipeline import workspace
from benchmarks.pipeline.workspace import CORPUS, DEGRADATION
from pipelines.runtime.placement import SMALL
from pipelines.runtime.processes import descendants

SIZES = {"base": (4, 20), "10x clips": (40, 20), "10x frames": (4, 200)}
STAGES = {
    "ingest": f"ingest@{CORPUS}",
    "degrade": f"degrade@{CORPUS}-{DEGRADATION}",
    "flows": "flows@motion",
    "restore": workspace.stage("restore"),
    "score": workspace.stage("score"),
    "report": "report",
}


def main() -> dict[str, float]:
    """Print seconds and megabytes, and return them relative to those of the base."""
    found = {name: _run(*size) for name, size in SIZES.items()}
    print(f"  {'':<8}" + "".join(f"{name:>22}" for name in SIZES))
    ratios = {}
    for kind, stage in STAGES.items():
        print(
            f"  {kind:<8}"
            + "".join(
                f"{seconds[stage]:10.1f} s {peaks[stage] / 1e6:6.0f} MB"
                for seconds, peaks in found.values()
            )
        )
        for name in list(SIZES)[1:]:
            for what, base, larger in zip(
                ("time", "memory"), found["base"], found[name], strict=True
            ):
                ratios[f"{kind}, {name}, {what}"] = larger[stage] / base[stage]
    return ratios


def _run(clips: int, frames: int) -> tuple[dict[str, float], dict[str, float]]:
    """The seconds and the peak bytes of every stage."""
    with tempfile.TemporaryDirectory() as folder:
        root = workspace.create(Path(folder), clips, frames)
        words = ["pipelines.cli", "repro", "--jobs", "1", STAGES["flows"], workspace.NETWORK]
        command, peaks = workspace.start(root, words, **{SMALL: "0"}), {"": 0.0}
        while command.poll() is None:
            stage = [
                "",
                *re.findall(r"^\[(\S+)\] done", (root / "output.log").read_text(), re.MULTILINE),
            ][-1]
            peaks[stage] = max(peaks.get(stage, 0), _largest(command.pid))
            time.sleep(0.2)
        workspace.finish(root, command)
        return workspace.times(root), peaks


def _largest(parent: int) -> int:
    """The bytes of the largest descendant of a process."""
    memories = descendants(psutil.Process.memory_info, parent).values()
    return max((memory.rss - getattr(memory, "shared", 0) for memory in memories), default=0)

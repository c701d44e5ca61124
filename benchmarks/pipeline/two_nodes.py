"""`vsr restore --cluster` on one and two Ray nodes of one core, beside separate processes.

All run on this machine, so two separate processes show what two of its cores can reach. The driver
is not confined to a node's core. Times include the start of the command, but not that of the nodes.
"""

from __future__ import annotations

import argparse
import os
import subprocess
import sys
import tempfile
import time
from contextlib import suppress
from pathlib import Path

from benchmarks.support import footage
from benchmarks.support.nodes import one_core_nodes
from benchmarks.support.options import frame_size
from pipelines.support.disk.digests import sha256
from pipelines.weights.default import DEFAULT


def run(source: Path, names: list[str], weights: str, *options: str) -> tuple[float, int]:
    """Restore a video to all these names at once, in processes of one thread.

    Returns:
        The seconds, and the most bytes that the first process had in temporary files.
    """
    began, spooled = time.perf_counter(), 0
    processes = [
        subprocess.Popen(
            footage.restore_command(source, source.with_stem(name), weights, *options),
            env={**os.environ, "OMP_NUM_THREADS": "1"},
        )
        for name in names
    ]
    while processes[0].poll() is None:
        spooled = max(spooled, _temporary_bytes(processes[0].pid))
        time.sleep(0.05)
    if {process.wait() for process in processes} != {0}:
        sys.exit("error: `vsr restore` failed.")
    return time.perf_counter() - began, spooled


def _temporary_bytes(pid: int) -> int:
    """The size of a process's open files in TMPDIR itself, on Linux."""
    total = 0
    with suppress(OSError):  # the process may end at any time
        for link in Path(f"/proc/{pid}/fd").iterdir():
            with suppress(OSError):
                if link.readlink().parent == Path(tempfile.gettempdir()):
                    total += link.stat().st_size
    return total


def main(video: Path, weights: str, frames: int, size: tuple[int, int]) -> None:
    """Print the frames per second and their ratios; exit with 1 if the files differ."""
    rates: dict[str, list[float]] = {"processes": [], "nodes": []}
    with tempfile.TemporaryDirectory() as folder:
        source = footage.looped(video, Path(folder, "in.mp4"), frames, size)
        for count in 1, 2:
            names = [f"out_{count}_{index}" for index in range(count)]
            rates["processes"].append(count * frames / run(source, names, weights)[0])
            with one_core_nodes(count):
                seconds, spooled = run(source, [f"out_{count}"], weights, "--cluster")
            rates["nodes"].append(frames / seconds)
            print(f"{count} of 2 nodes: at most {spooled / 1e6:.0f} MB waited in TMPDIR.")
        for name, (one, two) in rates.items():
            print(f"{name}: one {one:.2f} frames/s, two {two:.2f}, ratio {two / one:.2f}")
        if len(set(map(sha256, Path(folder).glob("out_*")))) > 1:
            sys.exit("error: the files differ.")
        print("All files have the same bytes.")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("video", type=Path)
    parser.add_argument("--weights", default=DEFAULT)
    parser.add_argument("--frames", type=int, default=600)
    parser.add_argument("--size", type=frame_size, default=(180, 320), metavar="HxW")
    given = parser.parse_args()
    main(given.video, given.weights, given.frames, given.size)

"""Processor time and memory of `vsr restore`, beside ffmpeg's Lanczos with x264.

Time includes the start and all child processes. Memory is the peak of the largest process.
"""

from __future__ import annotations

import argparse
import os
import subprocess
import sys
import tempfile
from pathlib import Path

from benchmarks.support import footage
from benchmarks.support.options import frame_size
from pipelines.restoring.tiles import Size


def cost(command: list[str], checkout: Path | None = None) -> tuple[float, float]:
    """Run a command, with the code of `checkout` if given; return processor seconds and MB."""
    with subprocess.Popen(command, cwd=checkout) as process:
        _, status, usage = os.wait4(process.pid, 0)
    if status:
        raise subprocess.CalledProcessError(os.waitstatus_to_exitcode(status), command)
    return usage.ru_utime + usage.ru_stime, usage.ru_maxrss / (
        2**20 if sys.platform == "darwin" else 2**10
    )


def main(
    video: Path, runs: list[tuple[str, Path | None]], frames: int, size: Size, to: Size
) -> None:
    """Print a line for each run: the weights, and the checkout of a release or None for this one."""
    with tempfile.TemporaryDirectory() as folder:
        source = footage.looped(video, Path(folder, "in.mp4"), frames, size)
        target, written = Path(folder, "out.mp4"), f"{to[1]}x{to[0]}"
        lanczos, _ = cost(
            footage.ffmpeg("-i", source, "-vf", f"scale={written}:flags=lanczos", target)
        )
        print(f"{frames} frames of {size[1]}x{size[0]} to {written}; Lanczos takes {lanczos:.1f} s")
        for name, checkout in runs:
            target.unlink()
            command = footage.restore_command(source, target, name, "--size", f"{to[0]}x{to[1]}")
            seconds, memory = cost(command, checkout)
            label = f"{name}, released" if checkout else name
            print(
                f"  {label:<24} {seconds:8.1f} s {seconds / lanczos:7.1f} x Lanczos {memory:7.0f} MB"
            )


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("video", type=Path)
    parser.add_argument("--weights", nargs="+", required=True)
    parser.add_argument("--frames", type=int, nargs="+", default=[300])
    parser.add_argument("--size", type=frame_size, default=(360, 640), metavar="HxW")
    parser.add_argument("--to", type=frame_size, metavar="HxW", help="twice the size by default")
    parser.add_argument("--release", type=Path, help="the checkout of a release to compare with")
    parser.add_argument("--released", default="lite_blind", help="the weights to run there")
    given = parser.parse_args()
    chosen = [(given.released, given.release)] if given.release else []
    chosen += [(name, None) for name in given.weights]
    for length in given.frames:
        twice = 2 * given.size[0], 2 * given.size[1]
        main(given.video, chosen, length, given.size, given.to or twice)

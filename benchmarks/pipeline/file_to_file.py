"""Processor time and memory of `vsr restore` at ×2, beside ffmpeg's Lanczos with x264.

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
    video: Path, weights: list[str], frames: int, size: tuple[int, int], release: Path | None
) -> None:
    """Print a line for each of the weights, and for `lite_blind` in the checkout `release`."""
    runs: list[tuple[str, Path | None]] = [("lite_blind", release)] if release else []
    with tempfile.TemporaryDirectory() as folder:
        source = footage.looped(video, Path(folder, "in.mp4"), frames, size)
        target = Path(folder, "out.mp4")
        lanczos, _ = cost(
            footage.ffmpeg("-i", source, "-vf", "scale=2*iw:2*ih:flags=lanczos", target)
        )
        print(f"{frames} frames of {size[1]}x{size[0]}; Lanczos takes {lanczos:.1f} s")
        for name, checkout in [*runs, *((name, None) for name in weights)]:
            target.unlink()
            seconds, memory = cost(footage.restore_command(source, target, name), checkout)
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
    parser.add_argument("--release", type=Path, help="the checkout of a release to compare with")
    given = parser.parse_args()
    for length in given.frames:
        main(given.video, given.weights, length, given.size, given.release)

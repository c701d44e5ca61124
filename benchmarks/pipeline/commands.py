"""Processor time of `vsr score` and `vsr degrade` on 720p, over that of ffmpeg's simpler filters.

    python -m benchmarks.pipeline.commands [VIDEO] [--seconds 10 60]

ffmpeg computes its `psnr` and `ssim` in one pass, and scales by its bicubic into FFV1. It converts
nothing to RGB. Both have one core, and the times include the start and all child processes. The
video is looped; without one, it is ffmpeg's test pattern with noise.
"""

from __future__ import annotations

import argparse
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path

from benchmarks.pipeline.file_to_file import cost
from benchmarks.support.footage import ffmpeg
from benchmarks.workers import limit_cores

FPS, LOOP_SECONDS = 30, 2
VSR = [sys.executable, "-m", "pipelines.cli"]


def main(video: Path | None = None, lengths: Sequence[int] = (10, 60)) -> dict[str, float]:
    """Print the seconds, and return ours relative to ffmpeg's."""
    ratios = {}
    with tempfile.TemporaryDirectory() as name, limit_cores(1):
        folder = Path(name)
        loops = [_loop(video, folder / f"crf{crf}.mp4", crf) for crf in (23, 28)]
        for seconds in lengths:
            truth, restored = (_repeated(loop, seconds) for loop in loops)
            for command, pair in _commands(truth, restored).items():
                (ours, _), (theirs, _) = map(cost, pair)
                case = f"{command}, {seconds} s"
                ratios[case] = ours / theirs
                print(
                    f"  {case:<14} {ours:5.1f} s   ffmpeg {theirs:5.1f} s   "
                    f"ratio {ratios[case]:.1f}"
                )
    return ratios


def _commands(truth: Path, restored: Path) -> dict[str, tuple[list[str], list[str]]]:
    """Our command lines, each with ffmpeg's."""
    read_truth, read_restored = (("-threads", 1, "-i", file) for file in (truth, restored))
    comparing = "-filter_complex_threads 1 -lavfi [0][1]psnr;[0][1]ssim -f null -"
    scaling = "-filter_threads 1 -vf scale=iw/4:ih/4:flags=bicubic -c:v ffv1 -threads 1"
    return {
        "score": (
            [*VSR, "score", str(restored), str(truth)],
            ffmpeg(*read_restored, *read_truth, *comparing.split()),
        ),
        "degrade": (
            [*VSR, "degrade", str(truth), str(truth.with_suffix(".mkv")), "--recipe", "bi_x4"],
            ffmpeg(*read_truth, *scaling.split(), restored.with_suffix(".mkv")),
        ),
    }


def _loop(video: Path | None, target: Path, crf: int) -> Path:
    """Encode the first `LOOP_SECONDS` of a video at 720p."""
    pattern = "-f", "lavfi", "-i", "testsrc2=s=1280x720,noise=alls=6:allf=t"
    source = ("-i", video) if video else pattern
    options = f"-an -t {LOOP_SECONDS} -vf fps={FPS},scale=1280:720 -preset veryfast -crf {crf}"
    subprocess.run(ffmpeg(*source, *options.split(), target), check=True)
    return target


def _repeated(loop: Path, seconds: int) -> Path:
    target = loop.with_stem(f"{loop.stem}_{seconds}")
    repeats = max(1, seconds // LOOP_SECONDS) - 1
    subprocess.run(ffmpeg("-stream_loop", repeats, "-i", loop, "-c", "copy", target), check=True)
    return target


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("video", type=Path, nargs="?")
    parser.add_argument("--seconds", type=int, nargs="+", default=[10, 60])
    given = parser.parse_args()
    main(given.video, given.seconds)

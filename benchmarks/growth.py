"""How the time to choose excerpts grows with the number of videos, with `per_video: 100`.

    python -m benchmarks.growth [--videos 10] [--frames 600]

It makes videos of drifting random textures, and takes the CPU time for each tenth and for all.
Decoding is timed apart from the choice, whose search for repeats is the part that compares videos.
"""

from __future__ import annotations

import argparse
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path

import numpy as np

from benchmarks.excerpts import surveyed
from benchmarks.support.footage import write_pan
from pipelines.clips.excerpts import choice
from pipelines.params import Excerpts

SETTINGS = Excerpts(frames=5, per_video=100)
SIZE = (64, 64)


def seconds(paths: Sequence[Path]) -> tuple[float, float]:
    """The CPU seconds to decode and measure some videos, and those to choose their excerpts."""
    start = time.process_time()
    videos = surveyed(paths)
    decoded = time.process_time()
    choice.choose(videos, SETTINGS)
    return decoded - start, time.process_time() - decoded


def main(videos: int, frames: int) -> None:
    """Print the times for `videos` videos and for ten times as many, and their ratios."""
    with tempfile.TemporaryDirectory() as folder:
        paths = [Path(folder, f"{seed}.mp4") for seed in range(10 * videos)]
        for seed, path in enumerate(paths):
            write_pan(path, frames, SIZE, seed)
        tenths = [paths[start : start + videos] for start in range(0, len(paths), videos)]
        # All videos are timed between the tenths, so that a drifting load affects both alike.
        before = [seconds(tenth) for tenth in tenths[:5]]
        many = seconds(paths)
        after = [seconds(tenth) for tenth in tenths[5:]]
    few = np.mean([*before, *after], axis=0)
    for count, (decoding, choosing) in (videos, few), (len(paths), many):
        print(f"{count} videos: decoding {decoding:.2f} s, choosing {choosing:.2f} s")
    print(f"both: {sum(many) / sum(few):.1f} times; choosing alone: {many[1] / few[1]:.1f} times")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawTextHelpFormatter
    )
    parser.add_argument("--videos", type=int, default=10)
    parser.add_argument("--frames", type=int, default=600)
    main(**vars(parser.parse_args()))

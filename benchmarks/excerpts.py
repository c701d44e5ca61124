"""The choice of excerpts: its accuracy on spliced films, and its time and memory.

    python -m benchmarks.excerpts accuracy VIDEO... [--films 20] [--seed 0]
    python -m benchmarks.excerpts cost FILM
    python -m benchmarks.excerpts speed VIDEO...

`accuracy` splices videos or folders of frames, each one shot, into films with known cuts, dissolves, fades, titles,
stills and bars, and takes every excerpt that they give. `cost` compares the stage `split` with
ffmpeg's decoding of a film on the same cores, and its memory with that for a tenth of the film.
`speed` compares only the CPU times, without starting a stage, so that short videos suffice.
"""

from __future__ import annotations

import argparse
import os
import statistics
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from itertools import islice
from pathlib import Path

import cv2
import imageio_ffmpeg
import numpy as np
import psutil

from benchmarks.support.splicing import NO_SHOT, Truth, splice
from pipelines.clips import media, video
from pipelines.clips.corpora.source_clips import SourceClip, Video
from pipelines.clips.excerpts import choice, survey
from pipelines.clips.excerpts.record import Chosen
from pipelines.clips.places import Folder
from pipelines.params import Excerpts

FRAMES = 15
"""The length of the excerpts."""
USABLE = 24
"""A shot counts as usable if it has this many frames outside its dissolves and fades."""


def choose(paths: Sequence[Path], settings: Excerpts) -> list[Chosen]:
    """Choose the excerpts of some videos in this process, as the stage `split` does."""
    return choice.choose(surveyed(paths), settings)


def surveyed(paths: Sequence[Path]) -> list[tuple[SourceClip, survey.Survey]]:
    """Decode and measure some videos in this process."""
    videos = []
    for path in paths:
        location = Video(Folder(path.parent), path.name)
        (outline,) = survey.outline(location)
        pieces = [next(survey.Surveyor()(job)) for job in survey.jobs(location, outline)]
        clip = SourceClip(path.stem, "train", path.name, None, location)
        videos.append((clip, survey.Survey(outline, pieces.__getitem__)))
    return videos


@dataclass(frozen=True)
class Accuracy:
    """Of a film's `excerpts`, those that are `spoilt`; of its `usable` shots, those `covered`."""

    excerpts: int
    spoilt: list[int]
    usable: int
    covered: int


def judge(chosen: Chosen, truth: Truth, frames: int = FRAMES) -> Accuracy:
    """Hold the excerpts of a spliced film against what it shows."""
    spoilt, covered = [], set()
    for start in (excerpt.frame for excerpt in chosen.excerpts):
        shots = set(truth.shots[start : start + frames])
        if len(shots) > 1 or NO_SHOT in shots:
            spoilt.append(start)
        else:
            covered |= shots
    usable = {shot for shot, count in Counter(truth.shots).items() if count >= USABLE} - {NO_SHOT}
    return Accuracy(len(chosen.excerpts), spoilt, len(usable), len(covered & usable))


def accuracy(videos: Sequence[Path], films: int, seed: int) -> None:
    """Print the accuracy on films of 512×288 pixels, each with one shot of each video."""
    clips = [
        list(islice(source.frames(), 150))
        for path in videos
        for source in media.open_source(path).values()
    ]
    excerpts = usable = covered = 0
    spoilt = []
    for number in range(seed, seed + films):
        with tempfile.TemporaryDirectory() as folder:
            film = Path(folder, "film.mp4")
            truth = splice(clips, film, (288, 512), number)
            # Splicing enlarges some crops, and these shots count too.
            settings = Excerpts(frames=FRAMES, per_video=len(truth.shots), min_sharpness=0)
            (chosen,) = choose([film], settings)
        found = judge(chosen, truth)
        excerpts += found.excerpts
        usable += found.usable
        covered += found.covered
        for start in found.spoilt:
            spoilt.append(f"seed {number}: {dict(Counter(truth.kinds[start : start + FRAMES]))}")
    print(f"{len(spoilt)} of {excerpts} excerpts are spoilt", *spoilt, sep="\n  ")
    print(f"{covered} of {usable} usable shots give one")


@dataclass(frozen=True)
class Usage:
    """A command's `seconds`, and the `cpu` seconds of it and of all the processes that it started.

    `own` is the peak of resident bytes in its own process, and `total` that in all.
    """

    seconds: float
    cpu: float
    own: int
    total: int

    def __str__(self) -> str:
        memory = f"{self.own / 1e6:.0f} MB, with its children {self.total / 1e6:.0f} MB"
        return f"{self.seconds:.1f} s, {self.cpu:.1f} s of CPU, {memory}"


def _run(command: Sequence[str], folder: Path) -> Usage:
    own, total, start = 0, 0, time.perf_counter()
    cpu: dict[int, float] = {}
    with psutil.Popen(command, cwd=folder, stdout=subprocess.DEVNULL) as process:
        while True:
            with suppress(psutil.Error):
                family = [process, *process.children(recursive=True)]
                sizes = [each.memory_info().rss for each in family]
                own, total = max(own, sizes[0]), max(total, sum(sizes))
                cpu |= {each.pid: sum(each.cpu_times()[:2]) for each in family}
            with suppress(psutil.TimeoutExpired):
                if process.wait(0.25):
                    raise subprocess.CalledProcessError(process.returncode, command)
                return Usage(time.perf_counter() - start, sum(cpu.values()), own, total)


def _split(film: Path, folder: Path) -> Usage:
    """Run the stage `split` in a new workspace with one film, on Ray however short that is."""
    python = [sys.executable, "-P", "-m"]
    init = [*python, "pipelines.cli", "init", str(folder), "--footage", str(film)]
    subprocess.run(init, check=True, stdout=subprocess.DEVNULL)
    before = [*python, "dvc", "repro", "--quiet", "code", "source@footage"]
    subprocess.run(before, cwd=folder, check=True, stdout=subprocess.DEVNULL)
    on_ray = ["env", "VSR_SMALL_SECONDS=0"]
    return _run([*on_ray, *python, "stages.split", "--corpus", "footage"], folder)


def cost(film: Path, runs: int) -> None:
    """Print the time of choosing a film's excerpts over ffmpeg's, and the growth of its memory."""
    ffmpeg = [imageio_ffmpeg.get_ffmpeg_exe(), "-v", "error", "-nostdin", "-i", str(film.resolve())]
    ratios = []
    with tempfile.TemporaryDirectory() as temporary:
        folder = Path(temporary)
        for run in range(runs):
            decoding = _run([*ffmpeg, "-an", "-f", "null", "-"], folder)
            whole = _split(film, folder / str(run))
            print(f"ffmpeg: {decoding}\nsplit: {whole}", flush=True)
            ratios.append((whole.seconds / decoding.seconds, whole.cpu / decoding.cpu))
        frames = video.probe(film, by_packets=True).frames
        shorter = folder / f"tenth{film.suffix}"
        _run([*ffmpeg, "-frames:v", str(frames // 10), "-c", "copy", str(shorter)], folder)
        tenth = _split(shorter, folder / "tenth")
    print(f"a tenth of the film: {tenth}")
    wall, cpu = map(statistics.median, zip(*ratios, strict=True))
    print(f"time over ffmpeg's: {wall:.2f}, in CPU time {cpu:.2f}")
    print(
        f"memory over a tenth's: {whole.own / tenth.own:.2f}, with Ray {whole.total / tenth.total:.2f}"
    )


def speed(videos: Sequence[Path], runs: int) -> None:
    """Print the CPU time of choosing each video's excerpts over that of ffmpeg's decoding."""
    cv2.setNumThreads(1)  # as in a stage
    for path in videos:
        ffmpeg = [imageio_ffmpeg.get_ffmpeg_exe(), "-v", "error", "-nostdin", "-i", str(path)]
        ratios = []
        for _ in range(runs):
            before = os.times()
            subprocess.run([*ffmpeg, "-an", "-f", "null", "-"], check=True)
            choose([path], Excerpts(frames=7, per_video=8, height=256))
            user, system, ffmpeg_user, ffmpeg_system, _ = np.subtract(os.times(), before)
            ratios.append((user + system) / (ffmpeg_user + ffmpeg_system))
        print(f"{path.name}: {statistics.median(ratios):.2f}")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawTextHelpFormatter
    )
    commands = parser.add_subparsers(dest="command", required=True)
    of_accuracy, of_cost = commands.add_parser("accuracy"), commands.add_parser("cost")
    of_accuracy.add_argument("videos", type=Path, nargs="+")
    of_accuracy.add_argument("--films", type=int, default=20)
    of_accuracy.add_argument("--seed", type=int, default=0)
    of_cost.add_argument("film", type=Path)
    of_cost.add_argument("--runs", type=int, default=3)
    of_speed = commands.add_parser("speed")
    of_speed.add_argument("videos", type=Path, nargs="+")
    of_speed.add_argument("--runs", type=int, default=3)
    arguments = vars(parser.parse_args())
    {"accuracy": accuracy, "cost": cost, "speed": speed}[arguments.pop("command")](**arguments)

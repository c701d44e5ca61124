"""`vsr restore` from file to file, compared with its network alone, called on each frame once.

`python -m benchmarks.film [VIDEO] [--weights FILE | --method basicvsr]`; without a file, parameters
are random, and without a video, 300 frames of 96x54 are rendered. Both restore the whole video
once, and memory holds its frames. They take turns, so a machine whose speed varies slows both
alike. Only `vsr restore` has to start, to decode, round and encode frames, to look for cuts and to
overlap its passes. In the background, run it under `nohup`.
"""

from __future__ import annotations

import argparse
import multiprocessing
import os
import subprocess
import sys
import tempfile
from multiprocessing.synchronize import Event
from pathlib import Path

import torch

import models
from benchmarks.support import restoring
from benchmarks.support.timing import in_turns
from pipelines.clips import media
from pipelines.clips.levels import to_tensor
from pipelines.clips.video import encode
from pipelines.restoring.passes import windows
from pipelines.restoring.restore import Runner
from pipelines.restoring.speed import PLAIN, accelerate
from pipelines.support.errors import VSRError


def main(
    video: Path | None = None, weights: Path | None = None, method: str = "basicvsr"
) -> dict[str, float]:
    """Print the frames per second of both, and return the time of `vsr restore` relative to that of
    the network.

    Raises:
        VSRError: the video or the weights cannot be read, or the network cannot restore it.
    """
    network = restoring.network(method, weights)
    if not network.skips or network.priors:
        raise VSRError(
            f"{network.name} is not a recurrent network without priors: choose one like basicvsr."
        )
    with tempfile.TemporaryDirectory() as folder:
        if video is None:
            encode(restoring.clip(300, 54, 96), video := Path(folder, "rendered.mp4"), 25)
        (clip,) = media.open_source(video).values()
        count, (height, width) = clip.count, clip.size
        file, spawning = Path(folder, "network.safetensors"), multiprocessing.get_context("spawn")
        models.save(network, file)
        ready = spawning.Event()
        bare = spawning.Process(target=_network_alone, args=(video, file, ready), daemon=True)
        bare.start()
        assert bare.pid is not None
        ready.wait()
        words = [
            sys.executable,
            "-m",
            "pipelines.cli",
            "restore",
            str(video),
            f"{folder}/restored.mp4",
            "--weights",
            str(file),
        ]
        with subprocess.Popen([*words, "--device", "cpu"]) as command:
            alone, whole = in_turns([bare.pid, command.pid])
        bare.join()
    if command.returncode or bare.exitcode:
        raise VSRError(
            f"`vsr restore` ended with status {command.returncode}, the network alone with {bare.exitcode}: run again."
        )
    print(
        f"  {count} frames of {width}x{height}, x{network.scale}: {count / whole:.3f} frames/s from file to file, "
        f"{count / alone:.3f} by the network alone, {whole / alone:.3f} times its time"
    )
    return {network.name: whole / alone}


def _network_alone(video: Path, weights: Path, ready: Event) -> None:
    try:
        (clip,) = media.open_source(video).values()
        frames, network = (
            list(to_tensor(list(clip.frames()))),
            accelerate(models.load(weights), PLAIN),
        )
    finally:
        ready.set()
    runner = Runner(network, torch.device("cpu"), PLAIN, mirrored=False)
    for inputs, first, last in windows(frames, window=100, overlap=0):
        runner.forward(torch.stack(inputs)[None], {}, None, range(first, last))
    os._exit(0)  # the interpreter's teardown is not the network's time


if __name__ == "__main__":
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("video", type=Path, nargs="?")
    parser.add_argument("--weights", type=Path, metavar="FILE")
    parser.add_argument("--method", default="basicvsr")
    options = parser.parse_args()
    try:
        main(options.video, options.weights, options.method)
    except VSRError as error:
        sys.exit(f"error: {error}")

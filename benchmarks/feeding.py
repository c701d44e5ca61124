"""The speed of small operations beside an augmentation in pure Python, in a thread and a process.

A GPU step of a recurrent network is thousands of small launches. Additions of tiny tensors stand in
for them: each takes and releases Python's lock, as a launch does. Beside them, one thread asks for
samples without a pause. The result is the median of several rounds, and needs two idle cores.
"""

from __future__ import annotations

import argparse
import random
import statistics
import tempfile
import threading
import time
from collections.abc import Callable
from itertools import count
from pathlib import Path

import numpy as np
import torch
from torch import Tensor

from pipelines import params
from pipelines.clips.store import ClipAttributes, ClipWriter, Store, assemble
from pipelines.params.augmentation import Augmentation
from pipelines.training.batches import samplers
from pipelines.training.batches.augmentation import Augmentations

CROP, FRAMES, SCALE = 48, 5, 4


def speckle(lr: Tensor, hr: Tensor) -> tuple[Tensor, Tensor]:
    """Add noise to the LR clip, value by value in Python."""
    noisy = [value + random.gauss(0, 0.02) for value in lr.flatten().tolist()]
    return torch.tensor(noisy).view_as(lr), hr


def noise_store(folder: Path, side: int) -> Store:
    """Write a store with a training clip and a validation clip of random frames."""
    generator = np.random.default_rng(0)
    parts = folder.with_name(f"{folder.name}-parts")
    for split in "train", "validation":
        with ClipWriter(parts, split) as writer:
            for _ in range(2 * FRAMES):
                writer.append({"rgb": generator.integers(0, 256, (side, side, 3), np.uint8)})
            writer.finish(ClipAttributes(split, 25, side, side))
    assemble(parts, ["train", "validation"], folder)
    return Store(folder)


def launches_per_second(seconds: float) -> float:
    tiny = torch.zeros(8)
    launches = 0
    began = time.monotonic()
    while time.monotonic() < began + seconds:
        for _ in range(100):
            tiny + tiny
        launches += 100
    return launches / (time.monotonic() - began)


def speed_beside(make_sample: Callable[[int], object], seconds: float) -> tuple[float, float]:
    """Return the share of their speed that launches keep beside a loader, and its samples per second."""
    alone = launches_per_second(seconds / 3)
    stop = threading.Event()
    steps = count()

    def load() -> None:
        while not stop.is_set():
            make_sample(next(steps))

    loader = threading.Thread(target=load)
    loader.start()
    beside = launches_per_second(seconds)
    stop.set()
    loader.join()
    return beside / alone, next(steps) / seconds


def main(seconds: float = 12, rounds: int = 5) -> dict[str, float]:
    """Print the table, and return the time of a launch beside each loader over its time alone."""
    torch.set_num_threads(1)
    augment = [Augmentation(code="benchmarks.feeding:speckle")]
    small = params.load().methods["basicvsr"]["small"].training
    assert small is not None
    recipe = small.model_copy(update={"crop": CROP, "clip_length": FRAMES})
    ratios = {}
    with tempfile.TemporaryDirectory() as folder:
        hr = noise_store(Path(folder, "hr"), 2 * CROP * SCALE)
        lr = noise_store(Path(folder, "lr"), 2 * CROP)
        plain = samplers.Stored(recipe, hr, lr)
        in_thread = Augmentations(augment)
        source = samplers.Stored(recipe.model_copy(update={"augment": augment}), hr, lr)

        def augment_in_thread(step: int) -> None:
            sample = {name: clips[0] for name, clips in plain.batch(step, [0]).items()}
            in_thread.after(sample, [step])

        loaders: dict[str, Callable[[int], object]] = {
            "in a process, as in a training": lambda step: source.batch(step, [0]),
            "in a thread": augment_in_thread,
        }
        assert source.processes is not None
        with source.processes:
            for name, loader in loaders.items():
                results = [speed_beside(loader, seconds) for _ in range(rounds)]
                shares, rates = zip(*results, strict=True)
                share = statistics.median(shares)
                print(
                    f"{name}: launches keep {share:.2f} of their speed ({min(shares):.2f} to "
                    f"{max(shares):.2f}), {statistics.median(rates):.1f} samples per second"
                )
                ratios[name] = 1 / share
    return ratios


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=float, default=12, help="the length of a round")
    parser.add_argument("--rounds", type=int, default=5)
    main(**vars(parser.parse_args()))

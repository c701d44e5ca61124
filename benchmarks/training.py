"""A whole training step with its data, compared with the same network and recipe in plain PyTorch
as BasicSR trains it.

`python -m benchmarks.training [NETWORK …] [--cores 1 2]`

The peer decodes PNG frames of Vimeo-90K's size for every crop, and uses PyTorch's own layers in
their default layout. One core is timed by the CPU time of the process. Two are timed by the clock,
which needs a quiet machine.
"""

from __future__ import annotations

import argparse
import tempfile
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from unittest import mock

import cv2
import numpy as np
import torch
from torch import Tensor, nn
from torch.utils.data import DataLoader, Dataset

from benchmarks.engines import peak
from models.common.threads import limit_threads
from models.native import routine
from pipelines import api, params
from pipelines.clips.store import ClipAttributes, ClipWriter, assemble
from pipelines.clips.synthetic import collage
from pipelines.params import Collage, Split, Training
from pipelines.support import checkout
from pipelines.support.machine.cpu import keep_freed_memory
from pipelines.training import loop
from pipelines.training.objectives import objective
from pipelines.training.optimisation.muon import Muon
from pipelines.training.tasks import initial_network, restoration_task

STEPS = {"lite": 12, "basicvsr": 4}
"""The networks, whose profile `fine_tuned` is timed, and the number of steps."""
HEIGHT, WIDTH, FRAMES, SCALE = 256, 448, 14, 4
SPLITS: list[Split] = ["train", "validation"]

Clock = Callable[[], float]


class PngCrops(Dataset[tuple[Tensor, Tensor]]):
    """Randomly flipped LR and HR crops (T, 3, h, w) in [0, 1], read from whole PNG frames."""

    def __init__(self, root: Path, training: Training) -> None:
        self._root, self._training = root, training

    def __len__(self) -> int:
        return self._training.iterations * self._training.batch

    def __getitem__(self, index: int) -> tuple[Tensor, Tensor]:
        rng, side, length = (
            np.random.default_rng(index),
            self._training.crop,
            self._training.clip_length,
        )
        first, top, left = rng.integers(
            [FRAMES - length + 1, HEIGHT // SCALE - side, WIDTH // SCALE - side]
        )
        flipped = [axis for axis in (1, 2) if rng.random() < 0.5]

        def read(name: str, scale: int) -> Tensor:
            files = (self._root / f"{name}{frame}.png" for frame in range(first, first + length))
            frames = (np.asarray(cv2.imread(str(file)), np.float32) / 255 for file in files)
            crops = [
                frame[top * scale : (top + side) * scale, left * scale : (left + side) * scale]
                for frame in frames
            ]
            return torch.from_numpy(
                np.flip(np.stack(crops), [*flipped, 3]).transpose(0, 3, 1, 2).copy()
            )

        return read("lr", 1), read("hr", SCALE)


def main(names: Sequence[str] = tuple(STEPS), cores: Sequence[int] = (1, 2)) -> dict[str, float]:
    """Print the table. Return our times relative to the peer's."""
    keep_freed_memory()
    methods = params.load(checkout.SHIPPED / "params.yaml").methods
    ratios: dict[str, float] = {}
    print(f"  {'samples per second':<20}{'cores':>6}{'plain':>9}{'ours':>9}{'ratio':>7}")
    with tempfile.TemporaryDirectory() as folder:
        _write_clip(root := Path(folder))
        for name in names:
            shipped = methods[name]["fine_tuned"].training
            assert shipped is not None
            training = shipped.model_copy(update={"iterations": STEPS[name], "keep": None})
            for count in cores:
                clock = time.process_time if count == 1 else time.perf_counter
                with limit_threads(count):
                    rounds = [
                        (
                            _plain(name, training, root, count, clock),
                            _ours(name, training, root, clock),
                        )
                        for _ in range(2)
                    ]
                plain, ours = np.min(rounds, axis=0) / training.batch
                print(
                    f"  {name:<20}{count:>6}{1 / plain:>9.2f}{1 / ours:>9.2f}{plain / ours:>7.2f}",
                    flush=True,
                )
                ratios[f"{name}, cores: {count}"] = ours / plain
                if count == 1 and routine.supported():
                    network = initial_network(name, {}, training, None)
                    clip = torch.rand(1, training.clip_length, 3, training.crop, training.crop)
                    peak.print_share(network, clip, ours, training=True)
    return ratios


def _write_clip(root: Path) -> None:
    """Write one clip as the stores `hr` and `lr`, and as PNG files."""
    spec = Collage(
        kind="collage",
        source="",
        seed=0,
        height=HEIGHT,
        width=WIDTH,
        frames=FRAMES,
        clips={"train": 1},
    )
    hr = np.stack([frame["rgb"] for frame in collage.render(spec, "clip", "train")])
    for name, frames in ("hr", hr), ("lr", api.degrade(hr, "bi_x4")):
        for index, frame in enumerate(frames):
            cv2.imwrite(str(root / f"{name}{index}.png"), frame[..., ::-1])
        for split in SPLITS:
            with ClipWriter(root / f"{name}_parts", split) as writer:
                for frame in frames:
                    writer.append({"rgb": frame})
                writer.finish(ClipAttributes(split, 25, *frames.shape[1:3]))
        assemble(root / f"{name}_parts", SPLITS, root / name)


def _ours(name: str, training: Training, root: Path, clock: Clock) -> float:
    """The seconds of a step of the project's loop."""
    ends: list[float] = []
    task = restoration_task(name, {}, training, root / "hr", root / "lr")
    loop.fit(task, training, on_log=lambda *_: ends.append(clock()))
    return _step(ends)


def _plain(name: str, training: Training, root: Path, cores: int, clock: Clock) -> float:
    """The seconds of a step of a plain loop. With several cores, a process of its own reads the
    crops.
    """
    network = initial_network(name, {}, training, None).train()
    kind = Muon if training.optimiser.kind == "muon" else torch.optim.Adam
    optimiser = kind(
        network.parameters(), lr=training.rate, betas=training.optimiser.betas, weight_decay=0
    )
    terms = objective.terms(training.losses, network)
    ends = []
    with mock.patch.object(routine, "_AVAILABLE", False):  # warping would use native code by itself
        for lr, hr in DataLoader(PngCrops(root, training), training.batch, num_workers=cores - 1):
            optimiser.zero_grad()
            outputs = {objective.RESTORED: network(lr)}
            torch.stack([term.value(outputs, hr, hr) for term in terms]).sum().backward()
            nn.utils.clip_grad_norm_(network.parameters(), training.clip_gradients or float("inf"))
            optimiser.step()
            ends.append(clock())
    return _step(ends)


def _step(ends: Sequence[float]) -> float:
    """The median time between the ends of steps. The fastest would favour a step whose data was
    read ahead.
    """
    return float(np.median(np.diff(ends)))


if __name__ == "__main__":
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument(
        "names", nargs="*", default=list(STEPS), metavar="NETWORK", help=", ".join(STEPS)
    )
    parser.add_argument("--cores", type=int, nargs="+", default=[1, 2])
    main(**vars(parser.parse_args()))

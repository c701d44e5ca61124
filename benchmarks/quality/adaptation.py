"""Internal learning of Ada-VSR: what a few steps on a clip gain, for networks that were trained to
be adapted and for those that were not.

`python -m benchmarks.quality.adaptation NAME=FOLDER … [--hr data/hr/parallax] [--split
test]`; a folder is one of `data/trained`. Networks whose names differ in a last `_0`, `_1`, … are
the same with other seeds: a row has their mean, and the first and the last network are compared
seed by seed.
"""

from __future__ import annotations

import argparse
import re
import time
from collections.abc import Mapping, Sequence
from itertools import islice
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np
import torch

from benchmarks.support.options import named_path
from models import Network
from pipelines import networks, params
from pipelines.clips.store import Store
from pipelines.degradations import recipes
from pipelines.metrics import luma, psnr, ssim
from pipelines.params import Adaptation
from pipelines.report.analysis.statistics import paired
from pipelines.restoring.adaptation import adapted
from pipelines.restoring.restore import restore
from pipelines.training import saved_network

DEGRADATIONS = tuple(
    f"{kernel}_x4_{time}"
    for time in ("t2", "t2_mean")
    for kernel in ("bi", "iso16", "iso24", "aniso")
)
STEPS = (0, 1, 5, 10, 20)
FRAMES, SIDE = 10, 128
"""Of a clip: its first HR frames, and the middle of them, in pixels a side."""


class Pair(NamedTuple):
    """A degraded clip and the HR frames that belong to the restored ones."""

    lr: list[np.ndarray]
    drawn: Mapping[str, Any]
    truth: list[np.ndarray]


def main(
    chosen: Mapping[str, Path],
    hr: Path,
    split: str,
    rate: float,
    optimiser: str,
    kernel: str,
    degradations: Sequence[str],
    steps: Sequence[int],
) -> None:
    """Print a row for each degradation, number of steps and network."""
    torch.set_num_threads(1)
    store = Store(hr)
    clips = [clip.name for clip in store.split(split)]
    seeds: dict[str, list[Network]] = {}
    for name, folder in chosen.items():
        seeds.setdefault(re.sub(r"_\d+$", "", name), []).append(
            networks.load(folder / saved_network.WEIGHTS)
        )
    print(f"{len(clips)} clips, {optimiser} {rate:g}, {kernel}\n")
    print(
        "| degradation | steps | network | PSNR | SSIM | core s per frame |\n|---|--:|---|--:|--:|--:|"
    )
    for degradation in degradations:
        pairs = [_pair(store, clip, degradation) for clip in clips]
        for count in steps:
            how = (
                Adaptation(steps=count, rate=rate, optimiser=optimiser, kernel=kernel)
                if count
                else None
            )  # type: ignore[arg-type]
            found = {}
            for name, group in seeds.items():
                found[name] = np.array(
                    [
                        np.mean([_restored(network, pair, how) for pair in pairs], axis=0)
                        for network in group
                    ]
                )
                mean = found[name].mean(axis=0)
                print(
                    f"| {degradation} | {count} | {name} | {mean[0]:.3f} | {mean[1]:.4f} | {mean[2]:.4f} |",
                    flush=True,
                )
            (one, ones), (other, others) = list(found.items())[0], list(found.items())[-1]
            if one != other and len(ones) == len(others) > 1:
                gain = paired(
                    *(
                        {str(seed): float(value) for seed, value in enumerate(each[:, 0])}
                        for each in (others, ones)
                    )
                )
                print(
                    f"| {degradation} | {count} | {other} - {one} | {gain.mean:+.3f} ± {gain.high - gain.mean:.3f} | | |",
                    flush=True,
                )


def _pair(store: Store, clip: str, degradation: str) -> Pair:
    """The middle of a clip's first frames, degraded."""
    frames = []
    for frame in islice(store.frames(clip), FRAMES):
        top, left = ((side - SIDE) // 2 for side in frame.shape[:2])
        frames.append(frame[top : top + SIDE, left : left + SIDE])
    recipe = params.load().recipes[degradation]
    made, drawn = recipes.degrade(
        recipe,
        iter(frames),
        degradation=degradation,
        clip=clip,
        count=len(frames),
        size=(SIDE, SIDE),
        fps=25,
    )
    lr, seen = list(made), recipes.hr_indices(drawn)
    return Pair(lr, drawn, frames[seen[0] : seen[-1] + 1])


def _restored(network: Network, pair: Pair, how: Adaptation | None) -> tuple[float, float, float]:
    """Adapt a network to an LR clip and restore it: PSNR in dB and SSIM on Y, and seconds of one
    core per restored frame.
    """
    began = time.process_time()
    learnt = adapted(network, pair.lr, how, drawn=pair.drawn) if how else network
    restored = list(restore(learnt, pair.lr, window=len(pair.lr), overlap=0))
    seconds = (time.process_time() - began) / len(restored)
    compared = [(luma(one), luma(true)) for one, true in zip(restored, pair.truth, strict=True)]
    return (
        float(np.mean([psnr(*both) for both in compared])),
        float(np.mean([ssim(*both) for both in compared])),
        seconds,
    )


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__.partition("\n\n")[0])
    parser.add_argument("networks", type=named_path, nargs="+", metavar="NAME=FOLDER")
    parser.add_argument("--hr", type=Path, default=Path("data/hr/parallax"))
    parser.add_argument("--split", default="test")
    parser.add_argument("--rate", type=float, default=1e-4)
    parser.add_argument("--optimiser", default="adam")
    parser.add_argument("--kernel", default="estimated")
    parser.add_argument("--degradations", nargs="+", default=DEGRADATIONS)
    parser.add_argument("--steps", nargs="+", type=int, default=STEPS)
    given = parser.parse_args()
    main(
        dict(given.networks),
        given.hr,
        given.split,
        given.rate,
        given.optimiser,
        given.kernel,
        given.degradations,
        given.steps,
    )

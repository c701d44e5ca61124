"""Latency of BasicVSR++ with each upsampler at x4: backbone, upsampler and both, compared with
pixel shuffle.

`python -m benchmarks.upsamplers [--lr 180x320] [--rounds 3] [--threads 2] [--device cuda] [--heads
dcgu liif …]`

Parameters are random. The first frame of a clip is not measured, because it includes the
preparation of shared data.
"""

from __future__ import annotations

import argparse
import time
from collections.abc import Iterator, Sequence
from unittest.mock import patch

import torch
from torch import Tensor

import models
from benchmarks.support.options import frame_size
from models.heads import dcgu
from pipelines.restoring.speed import PLAIN, accelerate

BACKBONE = "basicvsr_plusplus"
SHUFFLE, EVERYWHERE = "pixel shuffle", "dcgu, filters at every point"
HEADS = (SHUFFLE, "metasr", "liif", "lte", "dcgu", EVERYWHERE)
FRAMES = 3
SCALE = 4


def main(
    lr: tuple[int, int] = (180, 320),
    rounds: int = 1,
    threads: int = 2,
    device: str = "cpu",
    heads: Sequence[str] = HEADS,
) -> dict[str, float]:
    """Print the table. Return the time of each upsampler relative to pixel shuffle, or to the first
    where that is left out.
    """
    before = torch.get_num_threads()
    torch.set_num_threads(threads)
    torch.manual_seed(0)
    clip = torch.rand(1, FRAMES, 3, *lr).to(device)
    network = accelerate(models.create(BACKBONE).to(device).eval(), PLAIN)
    with torch.no_grad():
        to_next, to_previous = network.flows(clip)  # type: ignore[operator]
        features = list(network.features(clip, to_next, to_previous, range(FRAMES)))  # type: ignore[operator]
        seconds = {head: float("inf") for head in heads}
        backbone = float("inf")
        for _ in range(rounds):
            start = _now(device)
            for _ in network.features(clip, *network.flows(clip), range(FRAMES)):  # type: ignore[operator]
                pass
            backbone = min(backbone, (_now(device) - start) / FRAMES)
            for head in heads:
                # Without its table, DCGU predicts filters at every point, as it does for sizes with
                # too many distinct offsets.
                with patch.object(
                    dcgu, "FILTER_TABLE", 0 if head == EVERYWHERE else dcgu.FILTER_TABLE
                ):
                    seconds[head] = min(seconds[head], _latency(head, clip, features, to_previous))
    print(
        f"  {lr[1]}x{lr[0]} to {SCALE * lr[1]}x{SCALE * lr[0]} on {device}, {threads} threads; "
        f"backbone {1000 * backbone:.1f} ms/frame"
    )
    print(f"  {'':<32}{'upsampler ms':>14}{'ratio':>8}{'network ms':>14}{'ratio':>8}")
    base = seconds.get(SHUFFLE, next(iter(seconds.values())))
    for head, value in seconds.items():
        whole = backbone + value
        print(
            f"  {head:<32}{1000 * value:>14.1f}{value / base:>8.2f}{1000 * whole:>14.1f}{whole / (backbone + base):>8.2f}"
        )
    torch.set_num_threads(before)
    return {head: value / base for head, value in seconds.items()}


def _latency(head: str, clip: Tensor, features: list[Tensor], to_previous: Tensor) -> float:
    """Seconds of the fastest frame after the first, including the upsampled base frame."""
    size = (SCALE * clip.shape[3], SCALE * clip.shape[4])
    name = BACKBONE if head == SHUFFLE else f"{BACKBONE}_{head.split(',')[0]}"
    network = accelerate(models.create(name).to(clip.device).eval(), PLAIN)

    def restored() -> Iterator[Tensor]:
        if head == SHUFFLE:
            for t, x in enumerate(features):
                yield network.upsample(x, clip[:, t])  # type: ignore[operator]
        else:
            residuals = network.head.frames(iter(features), to_previous, size)  # type: ignore[operator, union-attr]
            for t, x in enumerate(residuals):
                yield network.upsample_base(clip[:, t], size) + x  # type: ignore[operator]

    times = []
    for _ in restored():
        times.append(_now(clip.device.type))
    return min(after - before for before, after in zip(times, times[1:], strict=False))


def _now(device: str) -> float:
    if torch.device(device).type == "cuda":
        torch.cuda.synchronize()
    return time.perf_counter()


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--lr", type=frame_size, default="180x320", metavar="HxW")
    parser.add_argument("--rounds", type=int, default=1)
    parser.add_argument("--threads", type=int, default=2)
    parser.add_argument("--device", default="cuda" if torch.cuda.is_available() else "cpu")
    parser.add_argument("--heads", nargs="+", default=HEADS, choices=HEADS)
    options = parser.parse_args()
    main(options.lr, options.rounds, options.threads, options.device, options.heads)

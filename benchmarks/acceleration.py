"""Latency and accuracy of bfloat16, torch.compile and both, compared with float32 in eager mode.

`python -m benchmarks.acceleration [--weights basicvsr=FILE …] [--lr 64x112] [--frames 5] [--device
cuda] [--ways bfloat16 …]`

Networks without a file have random parameters.
"""

from __future__ import annotations

import argparse
import time
from collections.abc import Mapping, Sequence
from functools import partial
from pathlib import Path

import numpy as np
import torch

from benchmarks.support import restoring, timing
from benchmarks.support.options import frame_size, named_path
from pipelines.restoring.restore import restore
from pipelines.restoring.speed import Speed

NETWORKS = ("basicvsr", "basicvsr_plusplus", "edvr_m")
THREADS = 2
ROUNDS = 3
WAYS = {
    "float32": Speed(),
    "tf32": Speed(precision="tf32"),
    "bfloat16": Speed(precision="bfloat16"),
    "compiled": Speed(compile=True),
    "bfloat16, compiled": Speed(compile=True, precision="bfloat16"),
}


def main(
    clip: list[np.ndarray],
    weights: Mapping[str, Path] | None = None,
    device: str = "cpu",
    names: Sequence[str] = NETWORKS,
    chosen: Sequence[str] = (),
) -> None:
    """Print the table for a clip of LR frames, `float32` and the chosen ways, by default all but
    `tf32`.
    """
    ways = {
        way: speed
        for way, speed in WAYS.items()
        if way in ("float32", *chosen) or not chosen and way != "tf32"
    }
    threads = torch.get_num_threads()
    torch.set_num_threads(THREADS)
    frames, (height, width, _) = len(clip), clip[0].shape
    print(
        f"  {frames} frames of {width}x{height} LR on {device}, {THREADS} threads; differences between 8-bit frames and those of float32"
    )
    print(f"  {'':<36}{'s/frame':>9}{'ratio':>8}{'PSNR dB':>10}{'largest':>9}{'first call s':>14}")
    for name in names:
        file = (weights or {}).get(name)
        print(f"  {name}, {'weights of ' + file.name if file else 'random parameters'}")
        calls = {
            way: partial(_restored, restoring.network(name, file), clip, speed, device)
            for way, speed in ways.items()
        }
        first, made = {}, {}
        for way, call in calls.items():
            start = time.perf_counter()
            made[way] = call()
            first[way] = time.perf_counter() - start
        seconds = timing.best(calls, ROUNDS)
        for way, value in seconds.items():
            psnr, most = restoring.difference(made[way], made["float32"])
            cells = f"{'equal':>10}{'':>9}" if most == 0 else f"{psnr:>10.1f}{most:>9}"
            print(
                f"    {way:<34}{value / frames:>9.3f}{value / seconds['float32']:>8.2f}{cells}{first[way]:>14.1f}",
                flush=True,
            )
    torch.set_num_threads(threads)


def _restored(
    network: torch.nn.Module, clip: list[np.ndarray], speed: Speed, device: str
) -> np.ndarray:
    return np.stack(
        list(restore(network, clip, window=len(clip), overlap=0, device=device, speed=speed))
    )  # type: ignore[arg-type]


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument(
        "--weights", type=named_path, action="append", default=[], metavar="NETWORK=FILE"
    )
    parser.add_argument("--lr", type=frame_size, default="64x112", metavar="HxW")
    parser.add_argument("--frames", type=int, default=5)
    parser.add_argument("--device", default="cpu")
    parser.add_argument("--networks", nargs="+", default=NETWORKS)
    parser.add_argument("--ways", nargs="+", default=(), choices=list(WAYS))
    options = parser.parse_args()
    footage = restoring.clip(options.frames, *options.lr)
    main(footage, dict(options.weights), options.device, options.networks, options.ways)

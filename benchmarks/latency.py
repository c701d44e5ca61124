"""Latency of the online networks against the networks that their papers compare with, as ratios,
beside the published ones.

`python -m benchmarks.latency [--frames 3] [--rounds 3] [--threads 1] [--device cuda] [--profile]`;
parameters are random. On one thread of a processor, time is processor time, which other work
disturbs least. `--profile` prints the operators that take the most time.
"""

from __future__ import annotations

import argparse
import time
from dataclasses import dataclass

import numpy as np
import torch
from torch.profiler import ProfilerActivity, profile

from pipelines import networks, params
from pipelines.params import Passes
from pipelines.restoring.cost import cost
from pipelines.restoring.measure import hardware
from pipelines.restoring.measure.calls import Calls, frame_times, prepare
from pipelines.restoring.measure.timed_clips import Footage


@dataclass(frozen=True)
class Pair:
    """Two methods, each `<method>.<profile>`, and the published ratio of their times per frame at
    an LR size (h, w).
    """

    ours: str
    other: str
    lr: tuple[int, int]
    published: float


PAIRS = (
    Pair("rdg_s.published", "safmn.published", (270, 480), 7.93 / 20.88),
    Pair("rdg.published", "basicvsr_plusplus.reduced", (270, 480), 18.78 / 67.12),
    Pair("dap_128.published", "basicvsr.published", (180, 320), 38 / 82),
)


def main(
    frames: int = 3, rounds: int = 3, threads: int = 1, device: str = "cpu", profiled: bool = False
) -> None:
    """Print the table."""
    before = torch.get_num_threads()
    torch.set_num_threads(threads)
    clock = time.process_time if device == "cpu" and threads == 1 else time.perf_counter
    print(
        f"  {hardware(device)}, {threads} threads, float32, passes of {frames} frames, best of {rounds}"
    )
    print(
        f"  {'':<30}{'LR':>9}{'GMAC':>9}{'ms/frame':>10}{'GMAC/s':>8}{'ratio':>8}{'published':>11}"
    )
    for pair in PAIRS:
        made = {name: _network(name) for name in (pair.ours, pair.other)}
        calls = {name: _calls(network, pair.lr, frames, device) for name, network in made.items()}
        best = dict.fromkeys(calls, float("inf"))
        for _ in range(rounds + 1):  # the first warms up
            for name, call in calls.items():
                best[name] = min(best[name], *frame_times(call, device, 1, clock=clock))
        ratios = {pair.ours: f"{best[pair.ours] / best[pair.other]:>8.2f}{pair.published:>11.2f}"}
        for name, seconds in best.items():
            gmacs = cost(made[name], *pair.lr, frames=frames)["gmacs"]
            size = f"{pair.lr[1]}x{pair.lr[0]}"
            print(
                f"  {name:<30}{size:>9}{gmacs:>9.1f}{1000 * seconds:>10.0f}{gmacs / seconds:>8.1f}{ratios.get(name, '')}",
                flush=True,
            )
        if profiled:
            for name, call in calls.items():
                _profile(name, call, device)
    torch.set_num_threads(before)


def _network(name: str) -> networks.Network:
    method, _, chosen = name.partition(".")
    torch.manual_seed(0)
    return networks.create(method, **params.load().methods[method][chosen].options)


def _calls(network: networks.Network, lr: tuple[int, int], frames: int, device: str) -> Calls:
    height, width = lr
    pictures = np.random.default_rng(0).integers(0, 256, (frames, height, width, 3), np.uint8)
    clip = Footage(list(pictures), 24.0, (4 * height, 4 * width))
    return prepare(network, clip, Passes(window=frames, overlap=0), device)


def _profile(name: str, calls: Calls, device: str) -> None:
    """Print the operators that take the most time of one pass, without those that they call."""
    activities = [ProfilerActivity.CPU] + ([ProfilerActivity.CUDA] if device == "cuda" else [])
    with profile(activities=activities) as found:
        frame_times(calls, device, 1)
    print(
        f"  {name}\n{found.key_averages().table(sort_by=f'self_{device}_time_total', row_limit=12, max_name_column_width=40)}"
    )


if __name__ == "__main__":
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--frames", type=int, default=3)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--threads", type=int, default=1)
    parser.add_argument("--device", default="cuda" if torch.cuda.is_available() else "cpu")
    parser.add_argument("--profile", action="store_true")
    options = parser.parse_args()
    main(options.frames, options.rounds, options.threads, options.device, options.profile)

"""Restoring as `vsr restore` does, compared with the exported network in ONNX Runtime and OpenVINO,
all in float32.

`python -m benchmarks.engines.runtimes [NETWORK …] [--lr 180x320] [--threads 1 2] [--frames 3]
[--rounds 8]`

The parameters are the published ones whose files lie anywhere below the folder `VSR_WEIGHTS`, else
random. The graphs have a fixed size, which lets the engines plan the most. One thread is timed by
the CPU time of the process, and more by the clock, which needs a quiet machine.
"""

from __future__ import annotations

import argparse
import os
import sys
import tempfile
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import nullcontext
from functools import partial
from pathlib import Path

import numpy as np
import torch
from torch import Tensor

import models
from benchmarks.engines import peak
from benchmarks.support import restoring
from benchmarks.support.options import frame_size
from benchmarks.support.timing import best
from models import Network
from models.common.threads import limit_threads
from models.native import routine
from models.native.recycling import recycling
from pipelines import weights
from pipelines.clips.levels import to_frame
from pipelines.restoring.speed import PLAIN, accelerate
from pipelines.support.errors import VSRError
from pipelines.tools.exporting import calls, engines
from pipelines.tools.exporting.export import write

NETWORKS: dict[str, tuple[str, dict[str, str]]] = {
    "safmn": ("safmn_x4.pth", {"variant": "ntire", "base": "bilinear"}),
    "smfanet": ("smfanet_x4.pth", {}),
    "realesr_animevideo": ("realesr-animevideov3.pth", {}),
    "lite": ("", {"flow": "given"}),
    "rdg_s": ("rdg_small.pth", {}),
    "basicvsr": ("BasicVSR_*.pth", {}),
}
"""A pattern for the file of the published parameters, and the options of their network."""

OURS = "ours"


def main(
    names: Sequence[str] = tuple(NETWORKS),
    lr: calls.Size = (180, 320),
    threads: Sequence[int] = (1, 2),
    frames: int = 3,
    rounds: int = 8,
) -> dict[str, float]:
    """Print the table. Return our times relative to that of the faster engine.

    Args:
        names: of `NETWORKS`.
        lr: (h, w) of the frames.
        threads: the numbers of threads to compare on.
        frames: length of BasicVSR's clip. The others take one step, with the state of the step
            before.
        rounds: calls of each, of which the fastest counts; at most two of a whole clip.

    Raises:
        VSRError: a network is unknown, or an engine is not installed.
    """
    if unknown := set(names) - set(NETWORKS):
        raise VSRError(
            f"there is no network {', '.join(sorted(unknown))} in this benchmark: choose from {', '.join(NETWORKS)}."
        )
    if missing := set(engines.ENGINES) - set(engines.installed()):
        raise VSRError(
            f"this benchmark needs {' and '.join(sorted(missing))}: run `pip install onnxruntime openvino`."
        )
    vectors = torch.backends.cpu.get_cpu_capability()
    print(
        f"  {vectors}: ms per frame of {lr[1]}x{lr[0]}; the faster engine's time / ours; the most levels between their frames"
    )
    columns = "".join(f"{name:>13}" for name in (*engines.ENGINES, OURS))
    print(f"  {'':<20}{'parameters':<11}{'threads':>7}{columns}{'ratio':>7}{'levels':>8}")
    ratios: dict[str, float] = {}
    for name in names:
        network, origin = _network(name)
        call = calls.call(network, frames, lr, None)
        arguments = _arguments(network, call, lr)
        inputs = {key: part.numpy() for key, part in zip(call.inputs, arguments, strict=True)}
        with tempfile.TemporaryDirectory() as folder:
            write(network, call, file := Path(folder, "network.onnx"), lr)
            accelerate(network, PLAIN)
            for count in threads:
                candidates = {
                    engine: partial(start(file, count), inputs)
                    for engine, start in engines.ENGINES.items()
                }
                # `OnlineNetwork.unroll` recycles memory from step to step, as the engines do from
                # call to call.
                with (
                    limit_threads(count),
                    torch.inference_mode(),
                    nullcontext() if call.frames else recycling(),
                ):
                    seconds, levels = _compare(
                        {**candidates, OURS: _ours(call, arguments)},
                        count,
                        min(rounds, 2) if call.frames else rounds,
                    )
                ratio = min(seconds[engine] for engine in engines.ENGINES) / seconds[OURS]
                times = "".join(
                    f"{1000 * each / (call.frames or 1):>13.0f}" for each in seconds.values()
                )
                print(
                    f"  {name:<20}{origin:<11}{count:>7}{times}{ratio:>7.2f}{levels:>8}", flush=True
                )
                ratios[f"{name}, {vectors}, threads: {count}"] = 1 / ratio
                if name == "basicvsr" and count == 1 and routine.supported():
                    peak.print_share(network, arguments[0], seconds[OURS])
    return ratios


def _network(name: str) -> tuple[Network, str]:
    """The network, and where its parameters come from."""
    pattern, options = NETWORKS[name]
    folder = os.environ.get("VSR_WEIGHTS")
    if name == "lite":  # ONNX has no DIS, so all candidates are given the flow
        network = models.create(name, **options)
        network.load_state_dict(models.load(weights.resolve("lite_clean")).state_dict())
        return network.eval(), "shipped"
    if folder and (file := min(Path(folder).rglob(pattern), default=None)):
        return models.load(file, name).eval(), "published"
    torch.manual_seed(0)
    return models.create(name, **options).eval(), "random"


@torch.no_grad()
def _arguments(network: Network, call: calls.Call, lr: calls.Size) -> list[Tensor]:
    """Those of a rendered clip, or of its second frame."""
    clip, priors = calls.rendered_clip(network, call.frames or 2, lr)
    state = call.module(*call.arguments(clip, priors, 0, ()))[1:] if call.first else ()
    return [part.contiguous() for part in call.arguments(clip, priors, 1, state)]


def _ours(call: calls.Call, arguments: Sequence[Tensor]) -> Callable[[], list[np.ndarray]]:
    # The state has the layout in which the step before leaves it.
    first = len(arguments) - len(call.state)
    given = [*arguments[:first], *map(routine.channels_last, arguments[first:])]

    @torch.inference_mode()
    def run() -> list[np.ndarray]:
        results = call.module(*given)
        return [part.numpy() for part in (results if isinstance(results, tuple) else [results])]

    return run


def _compare(
    candidates: Mapping[str, Callable[[], list[np.ndarray]]], threads: int, rounds: int
) -> tuple[dict[str, float], int]:
    """The seconds of each candidate, and the most levels by which the frames of another differ from
    ours.
    """
    restored: dict[str, np.ndarray] = {}

    def run(name: str) -> None:
        restored[name] = candidates[name]()[0]

    clock = time.process_time if threads == 1 else time.perf_counter
    seconds = best({name: partial(run, name) for name in candidates}, rounds, clock)
    frames = {
        name: np.stack([to_frame(frame) for frame in torch.tensor(clip).flatten(0, -4)])
        for name, clip in restored.items()
    }
    return seconds, max(restoring.difference(frames[OURS], theirs)[1] for theirs in frames.values())


if __name__ == "__main__":
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument(
        "names", nargs="*", default=list(NETWORKS), metavar="NETWORK", help=", ".join(NETWORKS)
    )
    parser.add_argument("--lr", type=frame_size, default="180x320", metavar="HxW")
    parser.add_argument("--threads", type=int, nargs="+", default=[1, 2])
    parser.add_argument("--frames", type=int, default=3)
    parser.add_argument("--rounds", type=int, default=8)
    try:
        main(**vars(parser.parse_args()))
    except VSRError as error:
        sys.exit(f"error: {error}")

"""Prepares the calls that restore a clip, and times them."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from functools import partial

import numpy as np
import torch
from torch import Tensor

from models import Network
from models.common.window import neighbours
from pipelines.clips.levels import to_tensor
from pipelines.params import Passes
from pipelines.priors import kinds
from pipelines.restoring.measure.timed_clips import Footage, random_priors
from pipelines.restoring.passes import can_mirror, uses_other_frames
from pipelines.restoring.restore import Runner
from pipelines.restoring.runners import OnlineRunner, runner
from pipelines.restoring.speed import PLAIN, accelerate

Calls = Callable[[], Iterator[tuple[int, Callable[[], Tensor]]]]
"""A function that yields the calls that restore a clip once, each with its number of frames."""


def prepare(network: Network, clip: Footage, passes: Passes, device: str) -> Calls:
    """Move a network and a clip to the device; return the calls that restore the clip there.

    They are the calls that `restore` makes. For a network that restores whole passes, only the
    first pass is included.
    """
    mirrored = passes.mirrored and can_mirror(network)
    # A chunked network's `forward` makes the same calls as its runner, one after the other.
    runner_type = OnlineRunner if runner(network) is OnlineRunner else Runner
    run = runner_type(
        accelerate(network.eval().to(device), PLAIN), torch.device(device), PLAIN, mirrored
    )
    size = clip.size if network.any_scale else None
    lr = to_tensor(clip.frames)[None].to(device)
    priors = {
        name: torch.from_numpy(np.stack(list(random_priors(kind, clip))))[None].to(device)
        for name, kind in kinds.of_network(network).items()
    }

    def restored(frames: slice | list[int]) -> Tensor:
        return run.forward(
            lr[:, frames], {name: prior[:, frames] for name, prior in priors.items()}, size
        )

    def calls() -> Iterator[tuple[int, Callable[[], Tensor]]]:
        if runner_type is OnlineRunner or not (uses_other_frames(network) or network.window):
            yield from ((1, partial(restored, slice(t, t + 1))) for t in range(len(clip.frames)))
            return
        if network.window is None:
            window = pass_length(network, clip, passes)
            yield network.output_frames(window), partial(restored, slice(window))
            return
        for t in range(len(clip.frames)):
            yield 1, partial(restored, neighbours(t, network.window, len(clip.frames)))

    return calls


def frame_times(
    calls: Calls,
    device: str,
    rounds: int,
    limit: float = float("inf"),
    clock: Callable[[], float] = time.perf_counter,
) -> list[float]:
    """Time the calls and return the seconds per frame, one value for each restored frame.

    Args:
        calls: from `prepare`.
        device: `cpu` or `cuda`.
        rounds: how often the clip is restored.
        limit: seconds after which no further round begins.
        clock: the timer; pass `time.process_time` on a shared processor.
    """
    times = []
    for frames, seconds in call_times(calls, device, rounds, limit, clock):
        times += [seconds / frames for _ in range(frames)]
    return times


def call_times(
    calls: Calls,
    device: str,
    rounds: int,
    limit: float = float("inf"),
    clock: Callable[[], float] = time.perf_counter,
) -> list[tuple[int, float]]:
    """Time the calls and return (frames, seconds) for each; arguments as in `frame_times`."""
    times: list[tuple[int, float]] = []
    start = time.perf_counter()
    for done in range(rounds):
        if done and time.perf_counter() - start > limit:
            break
        for frames, call in calls():
            synchronise(device)
            began = clock()
            call()
            synchronise(device)
            times.append((frames, clock() - began))
    return times


def pass_length(network: Network, clip: Footage, passes: Passes) -> int:
    """Return the number of frames per pass, limited by the clip and the network's minimum."""
    return max(min(passes.window, len(clip.frames)), network.min_frames)


def synchronise(device: str) -> None:
    if device == "cuda":
        torch.cuda.synchronize()

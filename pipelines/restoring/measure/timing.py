"""Times a network on a clip.

Nothing else should run on the machine meanwhile.
"""

from __future__ import annotations

import gc
import math
import platform
import re
import tempfile
import time
from collections import deque
from collections.abc import Sequence
from dataclasses import replace
from itertools import cycle, islice
from pathlib import Path

import numpy as np
import torch

from models import Network
from models.common.registry import takes_shortcuts
from models.native import routine
from pipelines import networks, params
from pipelines.clips.store import ClipAttributes, ClipWriter, Store, assemble
from pipelines.evaluation.results import Timing
from pipelines.params import Adaptation, Passes
from pipelines.priors import computed, kinds
from pipelines.restoring.adaptation import adapted
from pipelines.restoring.measure.caches import fill_caches
from pipelines.restoring.measure.calls import (
    call_times,
    frame_times,
    pass_length,
    prepare,
    synchronise,
)
from pipelines.restoring.measure.disturbance import Watch
from pipelines.restoring.measure.memory import PeakMemory
from pipelines.restoring.measure.timed_clips import Footage, random_priors
from pipelines.restoring.passes import chunks_of
from pipelines.restoring.restore import (
    restore,
)

WARM_UP = {"cpu": 1, "cuda": 10}
"""The number of warm-up passes by device, in which libraries choose kernels and clocks rise.

`throughput` adds one more pass before frames are timed.
"""

FRAMES = {"cpu": 30, "cuda": 100}
"""Minimum number of timed frames."""

PASSES, SECONDS = 3, 20.0
"""The number of timed rounds over the clip, and the most seconds for one.

More rounds are run if a percentile needs more samples. A clip that would take longer is shortened.
"""

REPEAT_SECONDS = 2.0
"""No repetition of a round, of an adaptation or of priors begins after this time."""

SAMPLES = {95: 20, 99: 100}
"""The number of timed calls that each percentile needs. All frames of a pass are one call."""

ATTEMPTS = 2
"""How often timing is tried while other programs use the cores, before it is marked disturbed."""


def measure(
    checkpoint: Path,
    clip: Footage,
    passes: Passes,
    device: str,
    adaptation: Adaptation | None = None,
) -> Timing:
    """Measure a network's time per frame, throughput, delay and peak memory on a clip.

    All networks run as plain PyTorch, without our kernels and memory layout. Where those apply,
    their time is added as `native_seconds`.

    The process must not have restored anything before, or the peak memory comes out too low.

    Args:
        checkpoint: the network's file.
        clip: at least `FRAMES` frames. A slow network is timed on fewer, and the result's `window`
            and `peak_memory` then refer to the shorter pass.
        passes: the passes in which the clip is restored; a shorter clip is one pass.
        device: `cpu` or `cuda`.
        adaptation: how the network adapts to the clip before restoring it. The time for adapting is
            divided among the frames.

    Raises:
        VSRError: the network cannot be loaded, or cannot restore such frames.
    """
    with routine.disabled():
        timing, timed_clip, adapting = _measure_plain(checkpoint, clip, passes, device, adaptation)
    if device != "cpu" or not routine.supported():
        return timing
    network = networks.load(checkpoint)
    if not (network.needs_weights and takes_shortcuts(network)):
        return timing
    calls = prepare(network, timed_clip, passes, device)
    times = frame_times(calls, device, 1)
    if sum(times) < REPEAT_SECONDS:  # then the warm-up is not negligible
        fill_caches(network, calls)
        times = frame_times(calls, device, PASSES, REPEAT_SECONDS / 4)
    return timing.model_copy(update={"native_seconds": float(np.median(times)) + adapting})


def _measure_plain(
    checkpoint: Path, clip: Footage, passes: Passes, device: str, adaptation: Adaptation | None
) -> tuple[Timing, Footage, float]:
    """The timing, the part of the clip that was timed, and the seconds of adaptation per frame."""
    gc.collect()
    memory = PeakMemory(device)
    network = networks.load(checkpoint)
    network.allows_shortcuts = False
    whole_pass = pass_length(network, clip, passes)
    adapted_frames = network.output_frames(len(clip.frames))
    clip = _shorten_clip(network, clip, passes, device)
    window = pass_length(network, clip, passes)
    calls = prepare(network, clip, passes, device)
    memory.reset()
    watch = Watch(torch.get_num_threads())
    first_pass = call_times(calls, device, 1)
    peak = memory.peak()  # the first pass only: later ones reuse memory that the allocator has kept
    frame_times(calls, device, WARM_UP[device] - 1, REPEAT_SECONDS)
    # For a network this slow, warm-up is negligible, so the first pass serves as the timing.
    slow = device == "cpu" and sum(seconds for _, seconds in first_pass) > REPEAT_SECONDS
    if not slow:
        fill_caches(network, calls)
    rounds = PASSES if len(first_pass) == 1 else math.ceil(max(SAMPLES.values()) / len(first_pass))
    for _ in range(1 if slow else ATTEMPTS):
        from_disk = throughput(network, clip, passes, device)
        timed = first_pass if slow else call_times(calls, device, rounds, REPEAT_SECONDS)
        disturbed = watch.disturbed() if device == "cpu" else None
        if not disturbed:
            break
        watch = Watch(torch.get_num_threads())
    adaptation_seconds = 0.0
    if adaptation:
        adaptation_seconds = (
            _adaptation_time(network, clip.frames[:window], adaptation, device) / adapted_frames
        )
        from_disk = 1 / (1 / from_disk + adaptation_seconds)
    times = [seconds / frames + adaptation_seconds for frames, seconds in timed]
    # The disk-to-disk time includes the network's time, so any slower calls were disturbed.
    per_frame = min(float(np.median(times)), 1 / from_disk)
    p95, p99 = (
        float(np.percentile(times, rank)) if len(times) >= min_samples else None
        for rank, min_samples in SAMPLES.items()
    )
    frames_waited = delay_frames(network, whole_pass)
    frames_at_once = chunks_of(network)[0]
    if network.lookahead is None:
        frames_at_once = network.output_frames(whole_pass)
    timing = Timing(
        seconds_per_frame=per_frame,
        seconds_p95=p95,
        seconds_p99=p99,
        seconds_max=max(times),
        frames=sum(frames for frames, _ in timed),
        throughput=from_disk,
        delay=frames_waited / clip.fps + per_frame * frames_at_once,
        delay_frames=frames_waited,
        fps=clip.fps,
        peak_memory=peak,
        device=device,
        hardware=hardware(device),
        threads=torch.get_num_threads(),
        precision="float32",
        window=window,
        lr=clip.lr,
        disturbed=disturbed,
        engine="pytorch",
    )
    return timing, clip, adaptation_seconds


def with_priors(timing: Timing, model: computed.Model, clip: Footage, time_scale: int) -> Timing:
    """Add the time that a model takes to compute priors of a clip, per restored frame.

    It is measured after a warm-up, on as many frames as it does in `REPEAT_SECONDS`; SAM and RAFT
    on a GPU do the whole clip. The delay grows by the priors of a frame and of all the later ones
    that the network waits for.

    Raises:
        VSRError: the weights of the model cannot be used.
    """
    seconds = _prior_time(model, clip, timing.device) / time_scale
    times = timing.model_dump(
        include={
            "seconds_per_frame",
            "seconds_p95",
            "seconds_p99",
            "seconds_max",
            "native_seconds",
        }
    )
    longer = {name: value + seconds for name, value in times.items() if value is not None}
    if timing.delay is not None:
        frames_needed = (timing.delay_frames or 0) + 1
        longer["delay"] = timing.delay + frames_needed * time_scale * seconds
    throughput = timing.throughput and 1 / (1 / timing.throughput + seconds)
    of_all = seconds + (timing.prior_seconds or 0)
    return timing.model_copy(update=longer | {"throughput": throughput, "prior_seconds": of_all})


def _prior_time(model: computed.Model, clip: Footage, device: str) -> float:
    """Return the seconds that a model takes for the prior of one frame of the clip."""
    if device == "cuda" and isinstance(model, params.Sam | params.Raft):
        # A GPU chooses its own batches, so the whole clip is timed.
        worker = computed.worker(model, device)
        for _ in range(2):  # the first pass warms up
            began = time.perf_counter()
            deque(worker.stream(clip.frames, clip.lr), maxlen=0)
        return (time.perf_counter() - began) / len(clip.frames)
    # Flow and a user's prior are computed in batches, so whole batches are timed.
    batch = model.batch if isinstance(model, params.Raft) else 1
    if isinstance(model, params.OwnPrior):
        batch = min(model.frames_per_call or len(clip.frames), len(clip.frames))
        model = model.model_copy(update={"batch": batch})
    priors = computed.worker(model, device).stream(cycle(clip.frames), clip.lr)
    deque(islice(priors, batch), maxlen=0)
    began, count = time.perf_counter(), 0
    while count < len(clip.frames) and time.perf_counter() - began < REPEAT_SECONDS:
        count += len(list(islice(priors, batch)))
    return (time.perf_counter() - began) / count


def _shorten_clip(network: Network, clip: Footage, passes: Passes, device: str) -> Footage:
    """Cut the clip to as many frames as the network restores in `SECONDS`.

    The speed is estimated on the shortest clip that the network accepts.
    """
    min_frames = max(2, network.min_frames, network.window or 1)
    probe = prepare(network, replace(clip, frames=clip.frames[:min_frames]), passes, device)
    for _ in range(2):  # the first call may load code and weights
        seconds = sum(seconds for _, seconds in call_times(probe, device, 1))
        if seconds > SECONDS or seconds / min_frames * len(clip.frames) <= SECONDS:
            break
    return replace(
        clip,
        frames=clip.frames[
            : max(min_frames, int(min(len(clip.frames), SECONDS / seconds * min_frames)))
        ],
    )


def delay_frames(network: Network, window: int) -> int:
    """Return how many later frames must arrive before a frame can be restored.

    For a network that looks ahead to the end of the clip, this is the rest of a pass: `window` - 1.
    """
    return window - 1 if network.lookahead is None else network.lookahead


def _adaptation_time(
    network: Network, frames: Sequence[np.ndarray], adaptation: Adaptation, device: str
) -> float:
    """Return the seconds that adapting the network to the frames takes.

    This is the fastest of `PASSES` runs, or of as many as begin within `REPEAT_SECONDS`.
    """
    durations: list[float] = []
    while len(durations) < PASSES and sum(durations) < REPEAT_SECONDS:
        began = time.perf_counter()
        adapted(network, frames, adaptation, device, _degradation(adaptation, network))
        synchronise(device)
        durations.append(time.perf_counter() - began)
    return min(durations)


def _degradation(adaptation: Adaptation, network: Network) -> dict[str, object] | None:
    """Return the timed clip's true degradation for `kernel: oracle`, and otherwise None.

    The degradation is bicubic, because `footage` downscales that way.
    """
    scale = [network.scale, network.scale]
    if adaptation.kernel == "oracle":
        return {"scale": scale, "steps": [{"op": "bicubic", "scale": scale}]}
    return None


def throughput(network: Network, clip: Footage, passes: Passes, device: str) -> float:
    """Measure restored frames per second, including reading and writing clip stores on disk."""
    height, width = clip.size
    attributes = ClipAttributes("test", clip.fps, *clip.lr)
    with tempfile.TemporaryDirectory(prefix="vsr-measure-") as name:
        folder = Path(name)
        with ClipWriter(folder / "clips", "clip") as writer:
            for frame in clip.frames:
                writer.append({"rgb": frame})
            writer.finish(attributes)
        assemble(folder / "clips", ["clip"], folder / "lr")
        began = time.perf_counter()
        lr = Store(folder / "lr")
        restored = restore(
            network,
            lr.frames("clip"),
            window=max(passes.window, network.min_frames),
            overlap=passes.overlap,
            mirrored=passes.mirrored,
            device=device,
            priors={
                name: random_priors(kind, clip) for name, kind in kinds.of_network(network).items()
            },
            size=clip.size if network.any_scale else None,
        )
        with ClipWriter(folder / "restored", "clip", compress=True) as writer:
            for frame in restored:
                writer.append({"rgb": frame})
            writer.finish(ClipAttributes("test", clip.fps, height, width))
        return network.output_frames(len(clip.frames)) / (time.perf_counter() - began)


def hardware(device: str) -> str:
    """Return the model name of the GPU or processor."""
    if torch.device(device).type == "cuda":
        return torch.cuda.get_device_name()
    cpu = Path("/proc/cpuinfo")
    match = re.search(r"model name\s*: (.+)", cpu.read_text()) if cpu.is_file() else None
    return match[1].strip() if match else platform.machine()

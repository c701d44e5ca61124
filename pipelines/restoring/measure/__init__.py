"""Measures a network's latency, throughput, memory and delay.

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
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import partial
from itertools import cycle, islice
from pathlib import Path

import numpy as np
import torch
from torch import Tensor

from models import Network
from models.common.resize import imresize_to
from pipelines import networks, params
from pipelines.clips import fit
from pipelines.clips.levels import to_frame, to_tensor
from pipelines.clips.store import Clip, ClipAttributes, ClipWriter, Store, assemble
from pipelines.params import Adaptation, Passes
from pipelines.priors import computed, kinds
from pipelines.restoring.adaptation import adaptation_range, adapted
from pipelines.restoring.measure.disturbance import Watch
from pipelines.restoring.passes import chunks_of
from pipelines.restoring.restore import (
    OnlineRunner,
    Runner,
    can_mirror,
    carries_state,
    neighbours,
    restore,
    runner,
    uses_other_frames,
)
from pipelines.restoring.speed import PLAIN, accelerate, load_native
from pipelines.results import Timing

WARM_UP = {"cpu": 1, "cuda": 10}
"""The number of warm-up passes by device, in which libraries choose kernels and clocks rise.

`throughput` adds one more pass before frames are timed.
"""

FRAMES = {"cpu": 30, "cuda": 100}
"""Minimum number of timed frames."""

PASSES, SECONDS = 3, 20.0
"""The number of timed rounds over the clip, and the time limit in seconds.

More rounds are run if a percentile needs more samples, but no round begins after `SECONDS`. A clip
that would take longer than that is shortened.
"""

SAMPLES = {95: 20, 99: 100}
"""The number of timed calls that each percentile needs. All frames of a pass are one call."""

ATTEMPTS = 2
"""How often timing is tried while other programs use the cores, before it is marked disturbed."""

TRIAL = 64
"""The side in pixels of the trial frames on which `memory_per_pixel` measures a network."""

Calls = Callable[[], Iterator[tuple[int, Callable[[], Tensor]]]]
"""A function that yields the calls that restore a clip once, each with its number of frames."""


@dataclass(frozen=True)
class Footage:
    """A clip to time: LR frames (h, w, 3) uint8, their frame rate, and the output size (H, W)."""

    frames: Sequence[np.ndarray]
    fps: float
    size: tuple[int, int]

    @property
    def lr(self) -> tuple[int, int]:
        """The (h, w) of the LR frames."""
        height, width = self.frames[0].shape[:2]
        return height, width


def footage(hr: Sequence[np.ndarray], scale: float, fps: float, count: int) -> Footage:
    """Make a clip of `count` LR frames by downscaling HR frames bicubically by `scale`.

    If there are too few HR frames, they are played forwards and backwards.
    """
    height, width = (int(side / scale) for side in hr[0].shape[:2])
    lr = [to_frame(imresize_to(to_tensor(frame), (height, width))) for frame in hr[:count]]
    there_and_back = lr + lr[-2:0:-1]
    frames = [there_and_back[index % len(there_and_back)] for index in range(count)]
    return Footage(frames, fps, (round(scale * height), round(scale * width)))


def of_corpus(store: Store, clip: Clip, scale: float, fps: float, count: int) -> Footage:
    """Make `count` LR frames to time from a clip of a corpus, see `footage`.

    A clip without ground truth is already LR, so it is not downscaled.
    """
    frames = list(islice(store.frames(clip.name), count))
    if fit.has_truth(clip):
        return footage(frames, scale, fps, count)
    height, width = fit.size(clip)
    return replace(
        footage(frames, 1, fps, count), size=(round(scale * height), round(scale * width))
    )


def measure(
    checkpoint: Path,
    clip: Footage,
    passes: Passes,
    device: str,
    adaptation: Adaptation | None = None,
) -> Timing:
    """Measure a network's time per frame, throughput, delay and peak memory on a clip.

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
    gc.collect()
    memory = _Memory(device)
    network = networks.load(checkpoint)
    whole_pass = _window(network, clip, passes)
    adapted_frames = network.output_frames(len(clip.frames))
    clip = _shortened(network, clip, passes, device)
    window = _window(network, clip, passes)
    calls = prepare(network, clip, passes, device)
    memory.reset()
    watch = Watch(torch.get_num_threads())
    first_pass = call_times(calls, device, 1)
    peak = memory.peak()  # the first pass only: later ones reuse memory that the allocator has kept
    frame_times(calls, device, WARM_UP[device] - 1)
    # For a network this slow, warm-up is negligible, so the first pass serves as the timing.
    slow = device == "cpu" and sum(seconds for _, seconds in first_pass) > SECONDS / 2
    rounds = PASSES if len(first_pass) == 1 else math.ceil(max(SAMPLES.values()) / len(first_pass))
    for attempt in range(ATTEMPTS):
        from_disk = throughput(network, clip, passes, device, adaptation)
        timed = first_pass if slow and not attempt else call_times(calls, device, rounds, SECONDS)
        disturbed = watch.disturbed() if device == "cpu" else None
        if not disturbed:
            break
        watch = Watch(torch.get_num_threads())
    adaptation_seconds = (
        _adaptation_time(network, clip.frames[:window], adaptation, device) / adapted_frames
        if adaptation
        else 0.0
    )
    times = [seconds / frames + adaptation_seconds for frames, seconds in timed]
    # The disk-to-disk time includes the network's time, so any slower calls were disturbed.
    per_frame = min(float(np.median(times)), 1 / from_disk)
    p95, p99 = (
        float(np.percentile(times, rank)) if len(times) >= min_samples else None
        for rank, min_samples in SAMPLES.items()
    )
    frames_waited = delay_frames(network, whole_pass)
    return Timing(
        seconds_per_frame=per_frame,
        seconds_p95=p95,
        seconds_p99=p99,
        seconds_max=max(times),
        frames=sum(frames for frames, _ in timed),
        throughput=from_disk,
        delay=frames_waited / clip.fps
        + per_frame
        * (
            network.output_frames(whole_pass)
            if network.lookahead is None
            else chunks_of(network)[0]
        ),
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
    )


def with_priors(timing: Timing, model: computed.Model, clip: Footage, time_scale: int) -> Timing:
    """Add the time that a model takes to compute priors of a clip, per restored frame.

    It is measured after a warm-up, on as many frames as it does in half of `SECONDS`.

    Raises:
        VSRError: the weights of the model cannot be used.
    """
    priors = computed.worker(model, timing.device).stream(cycle(clip.frames), clip.lr)
    # Flow is computed in batches, so whole batches are timed.
    batch = model.batch if isinstance(model, params.Raft) else 1
    deque(islice(priors, batch), maxlen=0)
    began, count = time.perf_counter(), 0
    while count < len(clip.frames) and time.perf_counter() - began < SECONDS / 2:
        count += len(list(islice(priors, batch)))
    seconds = (time.perf_counter() - began) / count / time_scale
    times = timing.model_dump(
        include={"seconds_per_frame", "seconds_p95", "seconds_p99", "seconds_max", "delay"}
    )
    longer = {name: value + seconds for name, value in times.items() if value is not None}
    throughput = timing.throughput and 1 / (1 / timing.throughput + seconds)
    return timing.model_copy(update=longer | {"throughput": throughput, "prior_seconds": seconds})


def _shortened(network: Network, clip: Footage, passes: Passes, device: str) -> Footage:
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


def memory_per_pixel(network: Network, frames: int, scale: float, device: str) -> float:
    """Measure the bytes per LR pixel that a pass of `frames` frames needs.

    It is measured on `TRIAL` x `TRIAL` pixels; larger frames need less per pixel, down to two
    thirds. Returns 0 if the system does not report memory. The process must not have restored
    anything before.
    """
    if network.lookahead == 0 or carries_state(network, tiled=False):
        frames = sum(chunks_of(network))  # the frames of one of its steps
    else:
        frames = max(frames, network.min_frames, network.window or 1)
    clip = Footage(
        [np.zeros((TRIAL, TRIAL, 3), np.uint8)] * frames, 1.0, (round(TRIAL * scale),) * 2
    )
    memory = _Memory(device)
    calls = prepare(network, clip, Passes(window=frames, overlap=0), device)
    memory.reset()
    next(iter(calls()))[1]()
    return (memory.peak() or 0) / TRIAL**2


def delay_frames(network: Network, window: int) -> int:
    """Return how many later frames must arrive before a frame can be restored.

    For a network that looks ahead to the end of the clip, this is the rest of a pass: `window` - 1.
    """
    return window - 1 if network.lookahead is None else network.lookahead


def _adaptation_time(
    network: Network, frames: Sequence[np.ndarray], adaptation: Adaptation, device: str
) -> float:
    """Return the seconds that adapting the network to the frames takes.

    This is the fastest of `PASSES` runs, or of as many as begin within `SECONDS`.
    """
    durations: list[float] = []
    while len(durations) < PASSES and sum(durations) < SECONDS:
        began = time.perf_counter()
        adapted(network, frames, adaptation, device, _degradation(adaptation, network))
        _synchronise(device)
        durations.append(time.perf_counter() - began)
    return min(durations)


def _degradation(adaptation: Adaptation, network: Network) -> dict[str, object] | None:
    """Return the timed clip's true degradation for `kernel: oracle`, and otherwise None.

    The degradation is bicubic, because `footage` downscales that way.
    """
    scale = [network.scale, network.scale]
    return (
        {"scale": scale, "steps": [{"op": "bicubic", "scale": scale}]}
        if adaptation.kernel == "oracle"
        else None
    )


def throughput(
    network: Network,
    clip: Footage,
    passes: Passes,
    device: str,
    adaptation: Adaptation | None = None,
) -> float:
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
        if adaptation:
            part = adaptation_range(len(clip.frames), passes.window)
            network = adapted(
                network,
                list(lr.read("clip", part.start, part.stop)),
                adaptation,
                device,
                _degradation(adaptation, network),
            )
        restored = restore(
            network,
            lr.frames("clip"),
            window=max(passes.window, network.min_frames),
            overlap=passes.overlap,
            mirrored=passes.mirrored,
            device=device,
            priors={name: _planes(name, clip) for name in network.priors},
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
        name: torch.from_numpy(np.stack(list(_planes(name, clip))))[None].to(device)
        for name in network.priors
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
            window = _window(network, clip, passes)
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
    return [
        seconds / frames
        for frames, seconds in call_times(calls, device, rounds, limit, clock)
        for _ in range(frames)
    ]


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
            _synchronise(device)
            began = clock()
            call()
            _synchronise(device)
            times.append((frames, clock() - began))
    return times


def _window(network: Network, clip: Footage, passes: Passes) -> int:
    """Return the number of frames per pass, limited by the clip and the network's minimum."""
    return max(min(passes.window, len(clip.frames)), network.min_frames)


def _synchronise(device: str) -> None:
    if device == "cuda":
        torch.cuda.synchronize()


def _planes(name: str, clip: Footage) -> Iterator[np.ndarray]:
    """Yield a random stand-in (C, h, w) for each frame's prior; values do not affect the speed."""
    kind = kinds.get(name)
    rng = np.random.default_rng(0)
    for _ in clip.frames:
        yield rng.integers(0, 2, (kind.channels, *clip.lr)).astype(kind.dtype)


class _Memory:
    """Tracks peak memory above the use at creation: of tensors on a GPU, else of the process."""

    def __init__(self, device: str) -> None:
        if device == "cpu":
            load_native()  # now, so that its compiler does not count as the network's memory
        self._device = device
        self._before = self._now()
        self._highest = 0

    def reset(self) -> None:
        """Forget earlier peaks."""
        if self._device == "cuda":
            torch.cuda.reset_peak_memory_stats()
            return
        try:
            Path("/proc/self/clear_refs").write_text("5")
        except OSError:  # this system has no such file
            self._highest = _status("VmHWM") or 0

    def peak(self) -> int | None:
        """Return the peak in bytes since `reset`, above the use at creation.

        Returns None if the system does not report it, or if the process has released so much memory
        that the peak is no higher.
        """
        if self._device == "cuda":
            return torch.cuda.max_memory_allocated() - self._before
        highest = _status("VmHWM")
        # Where the peak could not be reset, one that has not grown is older than `reset`.
        return (
            None
            if highest is None or highest <= max(self._highest, self._before)
            else highest - self._before
        )

    def _now(self) -> int:
        return torch.cuda.memory_allocated() if self._device == "cuda" else _status("VmRSS") or 0


def _status(key: str) -> int | None:
    """Return a memory field of Linux's /proc/self/status in bytes, or None if unavailable."""
    path = Path("/proc/self/status")
    match = (
        re.search(rf"^{key}:\s+(\d+) kB", path.read_text(), re.MULTILINE)
        if path.is_file()
        else None
    )
    return 1024 * int(match[1]) if match else None

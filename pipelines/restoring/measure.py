"""Measure a network's latency, throughput, memory and delay. Nothing else should run on the machine."""

from __future__ import annotations

import gc
import math
import platform
import re
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import partial
from itertools import islice
from pathlib import Path

import numpy as np
import torch
from torch import Tensor

from models import Network
from models.common.resize import imresize_to
from pipelines import networks
from pipelines.clips import fit
from pipelines.clips.levels import to_frame, to_tensor
from pipelines.clips.store import Clip, ClipAttributes, ClipWriter, Store, assemble
from pipelines.params import Adaptation, Passes
from pipelines.priors import kinds
from pipelines.restoring.adaptation import adaptation_range, adapted
from pipelines.restoring.disturbance import Watch
from pipelines.restoring.restore import (
    OnlineRunner,
    Runner,
    can_mirror,
    neighbours,
    restore,
    runner,
    uses_other_frames,
)
from pipelines.restoring.speed import PLAIN, accelerate, load_native
from pipelines.results import Timing

WARM_UP = {"cpu": 1, "cuda": 10}
"""Untimed passes at the start, in which libraries choose their kernels and clocks rise. `throughput` adds one before frames are timed."""

FRAMES = {"cpu": 30, "cuda": 100}
"""Minimum number of timed frames."""

PASSES, SECONDS = 3, 20.0
"""The clip is restored `PASSES` times, and more often for the samples of a percentile; no round begins after `SECONDS`. A clip that
would take longer than that is shortened."""

SAMPLES = {95: 20, 99: 100}
"""The timed calls that a percentile needs. The frames of a pass share one call."""

ATTEMPTS = 2
"""How often a network is timed while other programs take its cores, before the result is marked as disturbed."""

TRIAL = 64
"""Side in pixels of the frames that show how much memory a network needs."""

Calls = Callable[[], Iterator[tuple[int, Callable[[], Tensor]]]]
"""Yields the calls that restore a clip once, each with the number of frames that it restores."""


@dataclass(frozen=True)
class Footage:
    """LR frames, (h, w, 3) uint8, their frame rate, and the size (H, W) that they are restored to."""

    frames: Sequence[np.ndarray]
    fps: float
    size: tuple[int, int]

    @property
    def lr(self) -> tuple[int, int]:
        """(h, w)."""
        height, width = self.frames[0].shape[:2]
        return height, width


def footage(hr: Sequence[np.ndarray], scale: float, fps: float, count: int) -> Footage:
    """`count` LR frames: HR frames reduced by `scale`, played forwards and backwards until there are enough."""
    height, width = (int(side / scale) for side in hr[0].shape[:2])
    lr = [to_frame(imresize_to(to_tensor(frame), (height, width))) for frame in hr[:count]]
    there_and_back = lr + lr[-2:0:-1]
    frames = [there_and_back[index % len(there_and_back)] for index in range(count)]
    return Footage(frames, fps, (round(scale * height), round(scale * width)))


def of_corpus(store: Store, clip: Clip, scale: float, fps: float, count: int) -> Footage:
    """`footage` of a clip of a corpus. One without ground truth already is the LR clip."""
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
    """Measure a network. The process must not have restored anything before, or the peak memory is too low.

    Args:
        checkpoint: the network's file.
        clip: at least `FRAMES` frames. Of a slow network fewer are timed, and `window` and `peak_memory` are those of the shorter pass.
        passes: the passes in which the clip is restored; a shorter clip is one pass.
        device: `cpu` or `cuda`.
        adaptation: how the network learns from the clip before restoring it. This time is divided among the frames.

    Raises:
        VSRError: the network cannot be loaded, or cannot restore such frames.
    """
    gc.collect()
    memory = _Memory(device)
    network = networks.load(checkpoint)
    whole_pass, adapted_frames = (
        _window(network, clip, passes),
        network.output_frames(len(clip.frames)),
    )
    clip = _shortened(network, clip, passes, device)
    window = _window(network, clip, passes)
    calls = prepare(network, clip, passes, device)
    memory.reset()
    watch = Watch(torch.get_num_threads())
    first = call_times(calls, device, 1)
    peak = memory.peak()  # the first pass only: later ones reuse memory that the allocator has kept
    frame_times(calls, device, WARM_UP[device] - 1)
    slow = (
        device == "cpu" and sum(seconds for _, seconds in first) > SECONDS / 2
    )  # beside so much, warming up does not count
    rounds = PASSES if len(first) == 1 else math.ceil(max(SAMPLES.values()) / len(first))
    for attempt in range(ATTEMPTS):
        from_disk = throughput(network, clip, passes, device, adaptation)
        timed = first if slow and not attempt else call_times(calls, device, rounds, SECONDS)
        disturbed = watch.disturbed() if device == "cpu" else None
        if not disturbed:
            break
        watch = Watch(torch.get_num_threads())
    learning = (
        _adaptation_time(network, clip.frames[:window], adaptation, device) / adapted_frames
        if adaptation
        else 0.0
    )
    times = [seconds / frames + learning for frames, seconds in timed]
    # The network's time is a part of that from disk to disk, so calls that took longer were disturbed.
    per_frame = min(float(np.median(times)), 1 / from_disk)
    p95, p99 = (
        float(np.percentile(times, rank)) if len(times) >= least else None
        for rank, least in SAMPLES.items()
    )
    waited = delay_frames(network, whole_pass)
    return Timing(
        seconds_per_frame=per_frame,
        seconds_p95=p95,
        seconds_p99=p99,
        seconds_max=max(times),
        frames=sum(frames for frames, _ in timed),
        throughput=from_disk,
        delay=waited / clip.fps
        + per_frame * (network.output_frames(whole_pass) if network.lookahead is None else 1),
        delay_frames=waited,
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


def _shortened(network: Network, clip: Footage, passes: Passes, device: str) -> Footage:
    """As much of the clip as the network restores in `SECONDS`, judged by the shortest clip that it takes."""
    least = max(2, network.min_frames, network.window or 1)
    probe = prepare(network, replace(clip, frames=clip.frames[:least]), passes, device)
    for _ in range(2):  # the first call may load code and weights
        seconds = sum(seconds for _, seconds in call_times(probe, device, 1))
        if seconds > SECONDS or seconds / least * len(clip.frames) <= SECONDS:
            break
    return replace(
        clip,
        frames=clip.frames[: max(least, int(min(len(clip.frames), SECONDS / seconds * least)))],
    )


def memory_per_pixel(network: Network, frames: int, scale: float, device: str) -> float:
    """Bytes that a pass of `frames` frames takes for every LR pixel, measured on `TRIAL` x `TRIAL` pixels; 0 if the system does not tell.

    On larger frames it takes less, down to two thirds. The process must not have restored anything before.
    """
    # A network that needs no later frame restores each in a pass of its own.
    frames = 1 if network.lookahead == 0 else max(frames, network.min_frames, network.window or 1)
    clip = Footage(
        [np.zeros((TRIAL, TRIAL, 3), np.uint8)] * frames, 1.0, (round(TRIAL * scale),) * 2
    )
    memory = _Memory(device)
    calls = prepare(network, clip, Passes(window=frames, overlap=0), device)
    memory.reset()
    next(iter(calls()))[1]()
    return (memory.peak() or 0) / TRIAL**2


def delay_frames(network: Network, window: int) -> int:
    """Number of later frames that must arrive before a frame can be restored. For a network that looks ahead to the end of the
    clip, this is the rest of a pass of `window` frames after the first one."""
    return window - 1 if network.lookahead is None else network.lookahead


def _adaptation_time(
    network: Network, frames: Sequence[np.ndarray], adaptation: Adaptation, device: str
) -> float:
    """Seconds of internal learning; the fastest of `PASSES` runs, or of as many as begin within `SECONDS`."""
    found: list[float] = []
    while len(found) < PASSES and sum(found) < SECONDS:
        began = time.perf_counter()
        adapted(network, frames, adaptation, device, _degradation(adaptation, network))
        _synchronise(device)
        found.append(time.perf_counter() - began)
    return min(found)


def _degradation(adaptation: Adaptation, network: Network) -> dict[str, object] | None:
    """The clip's degradation, for networks that are told it (`kernel: oracle`): `footage` reduces bicubically."""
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
    """Restored frames per second, from LR frames on disk to restored frames on disk, in the stages' format."""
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
    """Model name of the GPU or processor."""
    if torch.device(device).type == "cuda":
        return torch.cuda.get_device_name()
    cpu = Path("/proc/cpuinfo")
    found = re.search(r"model name\s*: (.+)", cpu.read_text()) if cpu.is_file() else None
    return found[1].strip() if found else platform.machine()


def prepare(network: Network, clip: Footage, passes: Passes, device: str) -> Calls:
    """Move a network and the clip to the device, and return the calls that restore the clip from memory.

    They are the calls of `restore`. Of a network that restores whole passes, only the first is restored.
    """
    mirrored = passes.mirrored and can_mirror(network)
    kind = Runner if mirrored else runner(network)
    run = kind(accelerate(network.eval().to(device), PLAIN), torch.device(device), PLAIN, mirrored)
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
        if kind is OnlineRunner or not (uses_other_frames(network) or network.window):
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
    """Seconds per frame, one value for each restored frame.

    Args:
        calls: from `prepare`.
        device: `cpu` or `cuda`.
        rounds: how often the clip is restored.
        limit: seconds after which no further round begins.
        clock: `time.process_time` on a shared processor.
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
    """The number of frames and the seconds of each call; arguments as `frame_times`."""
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
    """Frames per pass."""
    return max(min(passes.window, len(clip.frames)), network.min_frames)


def _synchronise(device: str) -> None:
    if device == "cuda":
        torch.cuda.synchronize()


def _planes(name: str, clip: Footage) -> Iterator[np.ndarray]:
    """Random planes (C, h, w) per frame in place of a prior: its values do not affect the speed."""
    kind, draw = kinds.get(name), np.random.default_rng(0)
    for _ in clip.frames:
        yield draw.integers(0, 2, (kind.channels, *clip.lr)).astype(kind.dtype)


class _Memory:
    """Peak memory above the current use: of tensors on a GPU, else of this process."""

    def __init__(self, device: str) -> None:
        if device == "cpu":
            load_native()  # its compiler is no part of a network's memory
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
        """Peak in bytes since `reset`; None if the system does not report it, or if this process has given memory back since."""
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
    """A value of Linux's /proc/self/status, in bytes."""
    path = Path("/proc/self/status")
    found = (
        re.search(rf"^{key}:\s+(\d+) kB", path.read_text(), re.MULTILINE)
        if path.is_file()
        else None
    )
    return 1024 * int(found[1]) if found else None

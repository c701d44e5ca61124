"""The cost of a method: timed frames, warm-up passes and the meaning of the numbers."""

from __future__ import annotations

import os
import subprocess
import sys
from concurrent.futures import ProcessPoolExecutor
from multiprocessing import get_context
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import numpy as np
import pytest
import torch
from torch import Tensor

import models
from models import Network
from models.native import routine
from pipelines import weights
from pipelines.evaluation.results import Timing
from pipelines.params import Passes
from pipelines.restoring.measure import FRAMES, measure
from pipelines.restoring.measure import timing as measuring
from pipelines.restoring.measure.calls import prepare
from pipelines.restoring.measure.timed_clips import Footage, footage
from pipelines.restoring.measure.timing import WARM_UP, delay_frames

BLOCK = 2**26
"""Bytes that the test networks allocate in every pass, more than an allocator keeps for the next
one.
"""


@pytest.fixture(autouse=True)
def _undisturbed(monkeypatch: pytest.MonkeyPatch) -> None:
    """Other tests run beside these, which count the passes of one attempt."""
    monkeypatch.setattr(measuring.Watch, "disturbed", lambda self: False)
    monkeypatch.setattr(measuring, "REPEAT_SECONDS", 10.0)  # whatever else the machine does


class Whole(Network):
    """Restores whole clips and counts the frames of its passes."""

    name = "whole"
    scale = 2

    def __init__(self) -> None:
        super().__init__()
        self.passes: list[int] = []

    def forward(self, clip: Tensor, **priors: Tensor) -> Tensor:
        self.passes.append(clip.shape[1])
        torch.ones(BLOCK, dtype=torch.uint8)
        return clip.repeat_interleave(2, -1).repeat_interleave(2, -2)


class Middle(Whole):
    """Restores the middle of five."""

    name = "middle"
    window = min_frames = 5
    lookahead = 2

    def forward(self, clip: Tensor, **priors: Tensor) -> Tensor:
        return super().forward(clip)[:, 2]


def clip(count: int = FRAMES["cpu"]) -> Footage:
    hr = list(np.random.default_rng(0).integers(0, 256, (7, 17, 26, 3), np.uint8))
    return footage(hr, 2, 25.0, count)


def test_footage_goes_forwards_and_backwards() -> None:
    made = clip(16)
    assert made.lr == (8, 13) and made.size == (16, 26) and len(made.frames) == 16
    order = [0, 1, 2, 3, 4, 5, 6, 5, 4, 3, 2, 1, 0, 1, 2, 3]
    assert all(
        np.array_equal(frame, made.frames[index])
        for frame, index in zip(made.frames, order, strict=True)
    )
    assert len(footage([np.zeros((8, 8, 3), np.uint8)], 4, 25.0, 3).frames) == 3


@pytest.mark.slow
@pytest.mark.parametrize(("window", "frames"), [(100, 30), (12, 12)])
def test_a_network_of_whole_clips(
    monkeypatch: pytest.MonkeyPatch, window: int, frames: int
) -> None:
    network = Whole()
    monkeypatch.setattr(measuring.networks, "load", lambda path: network)
    found = measure(Path("checkpoint"), clip(), Passes(window=window, overlap=1), "cpu")
    assert network.passes.pop(0) == 2  # which shows that the whole clip takes little time
    timed, on_disk = network.passes[-3:], network.passes[WARM_UP["cpu"] : -3]
    assert network.passes[: WARM_UP["cpu"]] == [frames] * WARM_UP["cpu"] and timed == [frames] * 3
    assert found.frames == 3 * frames >= FRAMES["cpu"] and found.window == frames
    assert on_disk[0] == min(window, 30) and found.throughput > 0
    assert found.seconds_p95 is None and found.seconds_p99 is None  # three passes are three samples
    assert found.seconds_per_frame <= min(found.seconds_max, 1 / found.throughput)
    # The first frame of a pass waits for the others, then for the pass.
    assert found.delay_frames == frames - 1
    assert found.delay == pytest.approx((frames - 1) / 25 + frames * found.seconds_per_frame)
    assert (found.device, found.lr, found.precision) == (
        "cpu",
        (8, 13),
        "float32",
    ) and found.hardware
    assert found.threads == torch.get_num_threads()


def test_every_network_is_timed_without_the_native_kernels(monkeypatch: pytest.MonkeyPatch) -> None:
    """Otherwise a network that cannot use them would seem slower than one with the same layers."""
    network, with_kernels = Whole(), []
    network.register_forward_pre_hook(lambda *_: with_kernels.append(routine._AVAILABLE))
    monkeypatch.setattr(routine, "_AVAILABLE", True)
    monkeypatch.setattr(measuring.networks, "load", lambda path: network)
    found = measure(Path("checkpoint"), clip(), Passes(window=100, overlap=1), "cpu")
    assert with_kernels and not any(with_kernels) and found.engine == "pytorch"


@pytest.mark.parametrize(("per_frame", "passes"), [(2.0, [2, 2, 10, 10]), (100.0, [2, 2, 2])])
def test_a_slow_network_is_timed_on_fewer_frames(
    monkeypatch: pytest.MonkeyPatch, per_frame: float, passes: list[int]
) -> None:
    network, timed = Whole(), measuring.call_times

    def clock() -> float:
        return per_frame * sum(network.passes)

    monkeypatch.setattr(measuring, "call_times", lambda *given: timed(*given[:4], clock=clock))
    monkeypatch.setattr(measuring, "time", SimpleNamespace(perf_counter=clock))
    monkeypatch.setattr(measuring.networks, "load", lambda path: network)
    found = measure(Path("checkpoint"), clip(), Passes(window=100, overlap=1), "cpu")
    assert network.passes == passes and found.window == found.frames == passes[-1]
    assert found.seconds_per_frame == pytest.approx(per_frame) and found.delay == pytest.approx(
        29 / 25 + 30 * per_frame
    )


def test_the_time_of_priors_counts(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(measuring.networks, "load", lambda path: Whole())
    alone, masks = measure(Path("checkpoint"), clip(), Passes(window=9, overlap=1), "cpu"), []
    worker = SimpleNamespace(stream=lambda frames, size: map(masks.append, frames))
    monkeypatch.setattr(measuring.computed, "worker", lambda model, device: worker)
    monkeypatch.setattr(measuring, "time", SimpleNamespace(perf_counter=lambda: 2.0 * len(masks)))
    found = measuring.with_priors(alone, object(), clip(), 1)
    assert found.prior_seconds == 2 and found.throughput < 0.5
    assert found.seconds_per_frame == pytest.approx(alone.seconds_per_frame + 2)
    assert found.delay == pytest.approx(alone.delay + 9 * 2)  # the masks of a whole pass
    assert measuring.with_priors(found, object(), clip(), 1).prior_seconds == 4


def peak() -> int | None:
    """The peak memory of restoring a clip in this process."""
    measuring.networks.load = lambda path: Whole()  # type: ignore[assignment]
    return measure(Path("checkpoint"), clip(), Passes(window=100, overlap=1), "cpu").peak_memory


@pytest.mark.slow
@pytest.mark.skipif(
    not Path("/proc/self/clear_refs").exists(), reason="only Linux can reset the peak of a process"
)
def test_the_peak_of_memory() -> None:
    """In a process of its own: one that has run other tests gives their memory back at any time."""
    with ProcessPoolExecutor(1, get_context("spawn")) as another:
        found = another.submit(peak).result()
    assert found is not None and 0.9 * BLOCK < found < 4 * BLOCK


def test_the_delay_includes_the_frames_between(monkeypatch: pytest.MonkeyPatch) -> None:
    """The first frame of a pass waits for 29 others, then for the 59 that are made of all of them."""

    class Between(Whole):
        time_scale = 2

        def forward(self, clip: Tensor, **priors: Tensor) -> Tensor:
            return super().forward(clip).repeat_interleave(2, 1)[:, 1:]

    monkeypatch.setattr(measuring.networks, "load", lambda path: Between())
    found = measure(Path("checkpoint"), clip(), Passes(window=100, overlap=1), "cpu")
    assert found.delay == pytest.approx(29 / 25 + 59 * found.seconds_per_frame)


@pytest.mark.slow
def test_a_network_of_windows(monkeypatch: pytest.MonkeyPatch) -> None:
    network = Middle()
    monkeypatch.setattr(measuring, "SECONDS", float("inf"))
    monkeypatch.setattr(measuring.networks, "load", lambda path: network)
    found = measure(Path("checkpoint"), clip(), Passes(window=100, overlap=10), "cpu")
    assert set(network.passes) == {5} and found.frames == 120
    assert found.seconds_per_frame <= found.seconds_p95 <= found.seconds_p99 <= found.seconds_max
    assert len(network.passes) == 5 + 30 * (
        WARM_UP["cpu"] + 1 + 4
    )  # to see that it is fast, to warm up, from disk to disk, and timed
    assert found.delay_frames == 2 and found.delay == pytest.approx(
        2 / 25 + found.seconds_per_frame
    )


@pytest.mark.parametrize(("lookahead", "frames"), [(None, [14]), (0, [1] * 7)])
def test_a_network_that_sees_no_later_frames_is_timed_on_the_clip_as_it_is(
    lookahead: int | None, frames: list[int]
) -> None:
    network = Whole()
    network.lookahead = lookahead
    for _, restored in prepare(
        network, clip(7), Passes(window=7, overlap=0, mirrored=True), "cpu"
    )():
        restored()
    assert network.passes == frames


def test_a_network_with_priors_is_given_some(monkeypatch: pytest.MonkeyPatch) -> None:
    seen: list[Any] = []

    class Guided(Whole):
        priors = ("masks",)

        def forward(self, clip: Tensor, masks: Tensor) -> Tensor:
            seen.append(masks.shape)
            return super().forward(clip)

    monkeypatch.setattr(measuring.networks, "load", lambda path: Guided())
    measure(Path("checkpoint"), clip(), Passes(window=100, overlap=10), "cpu")
    assert set(seen) == {(1, 2, 64, 8, 13), (1, 30, 64, 8, 13)}


@pytest.mark.parametrize(
    ("network", "frames"), [(Whole(), 9), (Middle(), 2), (models.create("bicubic"), 0)]
)
def test_delay_in_frames(network: Network, frames: int) -> None:
    assert delay_frames(network, 10) == frames


def beside_a_busy_loop() -> Timing:
    """A measurement that shares its only core."""
    os.sched_setaffinity(0, {min(os.sched_getaffinity(0))})
    torch.set_num_threads(1)
    with subprocess.Popen([sys.executable, "-c", "while True: pass"]) as loop:
        try:
            frames = [np.zeros((24, 24, 3), np.uint8)] * 10
            return measure(
                weights.checkpoint("lite_clean"),
                Footage(frames, 25, (96, 96)),
                Passes(window=10, overlap=0),
                "cpu",
            )
        finally:
            loop.kill()


@pytest.mark.slow
@pytest.mark.skipif(
    not hasattr(os, "sched_setaffinity"), reason="needs to confine processes to one core"
)
def test_a_measurement_beside_a_busy_loop_is_marked() -> None:
    with ProcessPoolExecutor(1, get_context("spawn")) as another:
        timing = another.submit(beside_a_busy_loop).result()
    assert timing.disturbed and "while other work ran" in timing.place


@pytest.mark.parametrize(
    ("answers", "marked"), [([False], False), ([True, False], False), ([True, True], True)]
)
def test_a_disturbed_measurement_is_repeated(
    answers: list[bool], marked: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    left = [*answers]
    monkeypatch.setattr(measuring.Watch, "disturbed", lambda self: left.pop(0))
    models.save(models.create("bicubic"), tmp_path / "weights")
    assert (
        measure(tmp_path / "weights", clip(), Passes(window=100, overlap=1), "cpu").disturbed
        is marked
        and not left
    )

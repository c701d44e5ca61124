"""Kept ratios of the benchmarks."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest
import torch

import models
from benchmarks import upsamplers
from benchmarks.engines import peak
from benchmarks.support import ratios, timing
from pipelines.restoring.cost import cost
from pipelines.restoring.speed import PLAIN, accelerate


@pytest.mark.slow
def test_the_upsamplers_run() -> None:
    """Both `make bench` and the benchmark of a GPU call the inner parts of networks there."""
    found = upsamplers.main((8, 8), rounds=1, threads=1)
    assert tuple(found) == upsamplers.HEADS and found[upsamplers.SHUFFLE] == 1


def test_the_share_of_the_peak_counts_every_convolution() -> None:
    network = models.create("basicvsr", channels=16, blocks=3).eval()
    expected = 1e9 * cost(network, 32, 32, frames=2)["gmacs"] * 2
    direct, done = peak._multiplications(accelerate(network, PLAIN), torch.rand(1, 2, 3, 32, 32))
    assert done <= direct == pytest.approx(expected)


@pytest.mark.slow
def test_processes_take_turns_with_their_children(tmp_path: Path) -> None:
    """Side by side, their letters would alternate hundreds of times."""
    script = '(for i in $(seq 300); do printf "$0" >> letters; sleep 0.002; done); exit 7'
    processes = [subprocess.Popen(["sh", "-c", script, letter], cwd=tmp_path) for letter in "ab"]
    seconds = timing.in_turns([process.pid for process in processes], turn=0.2)
    assert [process.wait() for process in processes] == [7, 7]
    letters = (tmp_path / "letters").read_text()
    assert len(letters) == 600 and 1 <= letters.count("ba") <= sum(seconds) / 0.2 + 50


def test_ratios_that_moved_are_named_and_the_largest_comes_first() -> None:
    before = {
        ("crops", "PNG"): 400.0,
        ("crops", "memory"): 1.0,
        ("deform", "step"): 0.5,
        ("stages", "vsr repro"): 1.0,
    }
    now = {
        ("crops", "PNG"): 439.0,
        ("crops", "memory"): 1.2,
        ("deform", "step"): 0.25,
        ("flows", "new"): 3.0,
    }
    assert ratios.moved(before, now) == [
        "deform, step: 0.50 -> 0.25, 50% faster",
        "crops, memory: 1.00 -> 1.20, 20% slower",
        "flows, new: 3.00, none was kept",
    ]


def test_ratios_are_read_as_they_were_written(tmp_path: Path) -> None:
    kept = {("flows", "LR, 96x54, DIS fast"): 0.125, ("crops", "PNG"): 425.0}
    assert ratios.read(tmp_path / "ratios.csv") == {}
    ratios.write(kept, tmp_path / "ratios.csv")
    assert ratios.read(tmp_path / "ratios.csv") == kept

"""Measures the peak memory of restoring."""

from __future__ import annotations

import re
from pathlib import Path

import numpy as np
import torch

from models import Network
from pipelines.params import Passes
from pipelines.restoring.measure.calls import (
    prepare,
)
from pipelines.restoring.measure.timed_clips import Footage
from pipelines.restoring.passes import chunks_of
from pipelines.restoring.restore import (
    carries_state,
)
from pipelines.restoring.speed import load_native

TRIAL = 64
"""The side in pixels of the trial frames on which `memory_per_pixel` measures a network."""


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
    memory = PeakMemory(device)
    calls = prepare(network, clip, Passes(window=frames, overlap=0), device)
    memory.reset()
    next(iter(calls()))[1]()
    return (memory.peak() or 0) / TRIAL**2


class PeakMemory:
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
        if highest is None or highest <= max(self._highest, self._before):
            return None
        return highest - self._before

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

"""Copies batches to a GPU while it computes: from pinned memory, on their own stream."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from threading import Condition
from typing import Any

import torch
from torch import Tensor

Batch = dict[str, Tensor]

_gate = Condition()
_running: list[object] = []
"""An item for each batch that a thread is building."""


def gpu_module(device: torch.device) -> Any:
    """Return `torch.cuda`, or its equivalent for another device with its own streams and memory.

    Returns None for the CPU, Apple's GPU and the meta device.
    """
    return None if device.type in ("cpu", "mps", "meta") else torch.get_device_module(device)


def to_device(batch: Batch, device: torch.device) -> Batch:
    """Copy a batch from the CPU to a device, without waiting for the copy."""
    if gpu_module(device) is None:
        return {name: tensor.to(device) for name, tensor in batch.items()}
    return {
        name: tensor.pin_memory().to(device, non_blocking=True) for name, tensor in batch.items()
    }


@contextmanager
def paused() -> Iterator[None]:
    """Wait for the batches that threads are building, and let none begin during the block.

    Their work on the device would disturb a timing, or the capture of a graph.
    """
    with _gate:
        _gate.wait_for(lambda: not _running)
        yield


@contextmanager
def _unless_paused() -> Iterator[None]:
    with _gate:
        _running.append(None)
    try:
        yield
    finally:
        with _gate:
            _running.pop()
            _gate.notify_all()


class Uploads:
    """A separate GPU stream on which background threads copy batches to the device.

    On the network's own stream, a copy would wait for all earlier kernels and hold up all later
    ones. On a device without streams, batches pass through unchanged.
    """

    def __init__(self, device: torch.device) -> None:
        self._device = device
        self._gpu = gpu_module(device)
        if self._gpu is not None:
            self._stream = self._gpu.Stream(device)
            # Wait first, because a task may use tensors that it has already put on the device.
            self._stream.wait_stream(self._gpu.current_stream(device))

    def begin(self, make: Callable[[], Batch]) -> tuple[Batch, Any]:
        """Build a batch on the upload stream, from any thread.

        Returns the arguments of `finish`: the batch, and the event that marks its arrival.
        """
        if self._gpu is None:
            return make(), None
        if self._device.type == "cuda":  # a new thread begins on device 0, and would use its memory
            torch.cuda.set_device(self._stream.device)
        with _unless_paused(), self._gpu.stream(self._stream):
            return make(), self._stream.record_event()

    def is_idle(self) -> bool:
        """Whether the device has finished all that the calling thread has asked of it."""
        return self._gpu is None or bool(self._gpu.current_stream(self._device).query())

    def finish(self, batch: Batch, arrival: Any) -> Batch:
        """Return an uploaded batch, safe to use on the calling thread's stream.

        That stream waits for the `arrival` event; the host does not.
        """
        if self._gpu is not None:
            current = self._gpu.current_stream(self._device)
            current.wait_event(arrival)
            for tensor in batch.values():
                if not tensor.is_cpu:
                    # Otherwise the next batch could reuse this memory while the step's kernels
                    # still read it.
                    tensor.record_stream(current)
        return batch

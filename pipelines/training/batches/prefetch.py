"""Brings batches from the CPU to a GPU while it computes: in 8 bits, from pinned memory, on a stream of their own."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import torch
from torch import Tensor

Batch = dict[str, Tensor]
"""Samples by name, stacked along the first axis."""


def gpu_module(device: torch.device) -> Any:
    """`torch.cuda`, or its like for another device with streams and memory of its own; None for the CPU and Apple's GPU."""
    return None if device.type in ("cpu", "mps", "meta") else torch.get_device_module(device)


def to_device(batch: Batch, device: torch.device) -> Batch:
    """Copy a batch from the CPU to a device, without waiting for the copy."""
    if gpu_module(device) is None:
        return {name: tensor.to(device) for name, tensor in batch.items()}
    return {
        name: tensor.pin_memory().to(device, non_blocking=True) for name, tensor in batch.items()
    }


def send(batch: Batch, device: torch.device) -> Batch:
    """Copy a batch to a device in the types that it has, and convert it to float32 there: uint8 as levels, to [0, 1]."""
    return {
        name: tensor.float() / 255 if tensor.dtype == torch.uint8 else tensor.float()
        for name, tensor in to_device(batch, device).items()
    }


class Uploads:
    """The stream on which other threads put batches on a device. On the stream of the training, a copy would wait for all kernels before it
    and hold up all after it. For a device without streams, batches pass through."""

    def __init__(self, device: torch.device) -> None:
        self._device, self._gpu = device, gpu_module(device)
        if self._gpu is not None:
            self._stream = self._gpu.Stream(device)
            self._stream.wait_stream(
                self._gpu.current_stream(device)
            )  # a task may use what it has already put on the device

    def begin(self, make: Callable[[], Batch]) -> tuple[Batch, Any]:
        """Make a batch on the stream, in any thread. Returns the arguments of `finish`: the batch, and the event of its arrival."""
        if self._gpu is None:
            return make(), None
        with self._gpu.stream(self._stream):
            return make(), self._stream.record_event()

    def finish(self, batch: Batch, arrival: Any) -> Batch:
        """The batch for use on the stream of this thread. That stream waits for it; the host does not."""
        if self._gpu is not None:
            current = self._gpu.current_stream(self._device)
            current.wait_event(arrival)
            for tensor in batch.values():
                if not tensor.is_cpu:
                    tensor.record_stream(
                        current
                    )  # or the next batch could get its memory while kernels of the step still read it
        return batch

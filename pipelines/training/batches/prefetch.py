"""Sends the batches of a training to its device as 8 bits, and converts them there."""

from __future__ import annotations

import torch
from torch import Tensor

from pipelines.support.machine.uploads import to_device
from pipelines.training.batches.batch import Batch


def send(batch: Batch, device: torch.device) -> Batch:
    """Copy a batch to a device in its current dtypes, and convert it to float32 there.

    uint8 tensors are scaled to [0, 1].
    """
    return {name: as_float(tensor) for name, tensor in to_device(batch, device).items()}


def as_float(tensor: Tensor) -> Tensor:
    """Convert a tensor to float32. One of uint8 is scaled to [0, 1]."""
    return tensor.float() / 255 if tensor.dtype == torch.uint8 else tensor.float()

"""The type of a batch, and the functions that assemble one from samples."""

from __future__ import annotations

from collections.abc import Iterable

import numpy as np
import torch
from torch import Tensor

Batch = dict[str, Tensor]
"""Samples by name, stacked along the first axis."""

CPU = torch.device("cpu")


def stack(samples: Iterable[Batch]) -> Batch:
    """Stack samples with equal names and shapes into a batch."""
    batch = list(samples)
    stacked = {}
    for name in batch[0]:
        stacked[name] = torch.stack([sample[name] for sample in batch])
    return stacked


def as_tensor(planes: np.ndarray) -> Tensor:
    """Convert planes (..., C, H, W) of any numeric or boolean type to a float32 tensor."""
    return torch.from_numpy(np.ascontiguousarray(planes)).float()

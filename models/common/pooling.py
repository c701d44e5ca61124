"""Adaptive max pooling that is the same on every device."""

from __future__ import annotations

import torch
from torch import Tensor
from torch.nn import functional as F


def adaptive_max_pool(x: Tensor, size: tuple[int, int]) -> Tensor:
    """`F.adaptive_max_pool2d` of (N, C, H, W) to (N, C, *size)."""
    # Apple's GPU takes windows of one size, and so returns other values unless `size` divides the sides (pytorch/pytorch#190064).
    if x.is_mps and (x.shape[-2] % size[0] or x.shape[-1] % size[1]):
        return _along(_along(x, 2, size[0]), 3, size[1])
    return F.adaptive_max_pool2d(x, size)


def _along(x: Tensor, axis: int, count: int) -> Tensor:
    """The maxima of `count` windows along an axis. Shorter windows repeat their last element."""
    length = x.shape[axis]
    windows = [range(index * length // count, -(-(index + 1) * length // count)) for index in range(count)]
    longest = max(map(len, windows))
    places = [min(window.start + step, window[-1]) for window in windows for step in range(longest)]
    return x.index_select(axis, torch.tensor(places, device=x.device)).unflatten(axis, (count, longest)).amax(axis + 1)

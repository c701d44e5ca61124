"""Convolutions at HR size that keep their footprint at scales beyond those of their training."""

from __future__ import annotations

import math
from collections.abc import Sequence
from itertools import product

from torch import Tensor, nn
from torch.nn import functional as F


def dilated(layer: nn.Conv2d, x: Tensor, spacing: Sequence[float]) -> Tensor:
    """Apply a 3x3 convolution to (N, C, H, W) with its taps (down, right) pixels apart.

    Taps between pixels are interpolated bilinearly.
    """
    out = x.new_zeros(())
    for dilation in product(*(range(int(pixels), math.ceil(pixels) + 1) for pixels in spacing)):
        share = math.prod(1 - abs(a - b) for a, b in zip(dilation, spacing, strict=True))
        out = out + share * F.conv2d(x, layer.weight, layer.bias, 1, dilation, dilation)
    return out


def degrid(x: Tensor, spacing: Sequence[float]) -> Tensor:
    """Remove from (N, C, H, W) the grid that convolutions with this (down, right) spacing leave.

    They cannot tell a pattern with the period of their taps from a flat area, and pass it on. The
    filter is 2B - B² along each axis, for the mean B over one period. Unlike B, it keeps cubics.
    """
    for period in reversed(spacing):
        mean = _row_mean(x, period)
        x = (2 * mean - _row_mean(mean, period)).mT
    return x


def _row_mean(x: Tensor, width: float) -> Tensor:
    """The mean over `width` pixels of the row around each pixel; border pixels are repeated."""
    radius = math.ceil((width - 1) / 2)
    padded, out = F.pad(x, (radius, radius, 0, 0), mode="replicate"), x.new_zeros(())
    for start in range(2 * radius + 1):
        covered = min(1, (width + 1) / 2 - abs(start - radius))
        out = out + covered / width * padded.narrow(-1, start, x.shape[-1])
    return out

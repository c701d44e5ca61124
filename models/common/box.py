"""The box filter."""

from __future__ import annotations

from torch import Tensor
from torch.nn import functional as F


def box_filter(x: Tensor, side: int) -> Tensor:
    """The mean of (N, C, H, W) in a window of an odd `side` around each pixel; edges continue."""
    height, width = x.shape[-2:]
    # On a few channels, sums of slices are faster than `avg_pool2d`.
    x = F.pad(x.contiguous(), [side // 2] * 4, mode="replicate")
    x = sum((x[..., i : i + height, :] for i in range(1, side)), x[..., :height, :])
    return sum((x[..., i : i + width] for i in range(1, side)), x[..., :width]) / side**2

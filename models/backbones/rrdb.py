"""Residual-in-residual dense blocks (RRDB) of ESRGAN.

Source: Wang et al., "ESRGAN: Enhanced Super-Resolution Generative Adversarial Networks", ECCVW
2018, Sec. 3.1. Parameter names match the published checkpoints.
"""

from __future__ import annotations

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from models.common.blocks import RESIDUAL_GAIN
from models.common.near_base import OwnInitialisation

LEAK = 0.2
"""Negative slope of the leaky ReLUs."""

RESIDUAL_SCALE = 0.2
"""Residual scaling."""


class ResidualInResidual(nn.Module, OwnInitialisation):
    """Three dense blocks in series, whose scaled output is added to the input, (N, C, h, w)."""

    def __init__(self, channels: int, growth: int) -> None:
        super().__init__()
        self.rdb1, self.rdb2, self.rdb3 = (DenseBlock(channels, growth) for _ in range(3))

    def forward(self, x: Tensor) -> Tensor:
        return x + RESIDUAL_SCALE * self.rdb3(self.rdb2(self.rdb1(x)))


class DenseBlock(nn.Module):
    """Five densely connected convolutions, whose scaled output is added to the input."""

    def __init__(self, channels: int, growth: int) -> None:
        super().__init__()
        for index in range(5):
            conv = nn.Conv2d(
                channels + index * growth, channels if index == 4 else growth, 3, padding=1
            )
            nn.init.kaiming_normal_(conv.weight)
            conv.weight.data.mul_(RESIDUAL_GAIN)
            nn.init.zeros_(conv.bias)  # type: ignore[arg-type]
            self.add_module(f"conv{index + 1}", conv)

    def forward(self, x: Tensor) -> Tensor:
        *convs, last = self.children()
        features = [x]
        for conv in convs:
            features.append(leaky(conv(torch.cat(features, dim=1))))
        return x + RESIDUAL_SCALE * last(torch.cat(features, dim=1))


def leaky(x: Tensor) -> Tensor:
    """Leaky ReLU with slope `LEAK`, in place."""
    return F.leaky_relu(x, LEAK, inplace=True)

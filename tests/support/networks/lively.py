"""Random weights for the layers that start at zero."""

from __future__ import annotations

import torch
from torch import nn


def liven(network: nn.Module, seed: int = 0, gain: float = 1.0) -> None:
    """Set random parameters that give offsets of several pixels and attention that varies over the
    frame. A `gain` below 1 keeps them nearer to their initial values.
    """
    torch.manual_seed(seed)
    for name, parameter in network.named_parameters():
        strength = 0.4 if "conv_offset" in name else 0.1 if "spynet" not in name else 0.03
        parameter.data.add_(torch.randn_like(parameter) * strength * gain)

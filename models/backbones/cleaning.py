"""Image cleaning module of RealBasicVSR, which removes noise and artefacts before super-resolution.

Source: Chan et al., "Investigating Tradeoffs in Real-World Video Super-Resolution", CVPR 2022, Sec.
4.1. Parameter names match the published checkpoints.
"""

from __future__ import annotations

from torch import nn

from models.common.blocks import ConvResidualBlocks
from models.common.near_base import OwnInitialisation


class Cleaning(nn.Sequential, OwnInitialisation):
    """Predicts the residual that cleans frames; keeps the shape (N, 3, h, w).

    Args:
        channels: width of the features.
        blocks: residual blocks.
    """

    keeps_layers = False

    def __init__(self, channels: int, blocks: int) -> None:
        super().__init__(
            ConvResidualBlocks(3, channels, blocks), nn.Conv2d(channels, 3, 3, padding=1)
        )

    def initialise_near_base(self) -> None:
        """Start with a zero residual."""
        for parameter in self[-1].parameters():
            parameter.zero_()

"""Spatial network of Ada-VSR: ×4 single-image super-resolution.

Source: Gupta et al., "Ada-VSR: Adaptive Video Super-Resolution with Meta-Learning", ACM MM 2021,
Sec. 3.1. The paper does not specify the layers. They are those of the EDSR baseline (Lim et al.,
"Enhanced Deep Residual Networks for Single Image Super-Resolution", CVPRW 2017, Sec. 3), whose
output is added to the bicubically upsampled frame.
"""

from __future__ import annotations

from torch import Tensor, nn

from models.backbones.framewise import FramewiseNetwork
from models.common.base import add_base, optional_base_upsampler
from models.common.blocks import residual_blocks
from models.common.registry import check_positive, register


@register("ada_ssr")
class AdaSSR(FramewiseNetwork):
    """×4 super-resolution of single frames.

    Args:
        channels: width of the features.
        blocks: residual blocks.
        base: how the LR frames are upsampled before the output is added: "bicubic", "bilinear" or
            "none".

    Raises:
        ValueError: an option has an invalid value.
    """

    scale = 4

    def __init__(self, channels: int = 64, blocks: int = 16, base: str = "bicubic") -> None:
        super().__init__()
        check_positive("ada_ssr", channels=channels, blocks=blocks)
        self.upsample_base = optional_base_upsampler("ada_ssr", base)
        self.conv_first = nn.Conv2d(3, channels, 3, padding=1)
        self.body = residual_blocks(channels, blocks)
        self.conv_body = nn.Conv2d(channels, channels, 3, padding=1)
        self.upsample = nn.Sequential(
            nn.Conv2d(channels, 4 * channels, 3, padding=1),
            nn.PixelShuffle(2),
            nn.Conv2d(channels, 4 * channels, 3, padding=1),
            nn.PixelShuffle(2),
        )
        self.conv_last = nn.Conv2d(channels, 3, 3, padding=1)

    @property
    def last(self) -> nn.Module:
        """The output layer."""
        return self.conv_last

    def restore(self, frames: Tensor) -> Tensor:
        shallow = self.conv_first(frames)
        restored: Tensor = self.conv_last(
            self.upsample(self.conv_body(self.body(shallow)) + shallow)
        )
        return add_base(restored, frames, self.upsample_base)

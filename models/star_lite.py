"""STAR's denoiser on the frames of Lite, for real-world video, with trained weights.

Source: Xie et al., "STAR: Spatial-Temporal Augmentation with Text-to-Video Models for Real-World
Video Super-Resolution", arXiv:2501.02976.

It works like `sdatc_lite`, without a pretrained model or text, and has STAR's video U-Net,
ControlNet, LIEM and frequency loss. Its weights file is rounded to float16.
"""

from __future__ import annotations

import torch
from torch import Tensor, nn

from models.backbones.lite import PHASES
from models.common.registry import check_positive, register
from models.common.weights import shipped
from models.diffusion import noise
from models.diffusion.on_lite import DiffusionOnLite
from models.diffusion.star.sampler import HintedSampler
from models.diffusion.star.video_unet import ControlledVideoUNet, InputConv, UNetConfig

WEIGHTS = shipped(
    "star_lite",
    "e82446bb9ff88b8e865c8db81048e8e131eb457e313742555753e7514aa4da61",
    "sharp/realworld_x4",
    "docs/systems.md",
)


@register("star_lite")
class STARLite(HintedSampler, DiffusionOnLite):
    """×4 super-resolution by a video U-Net with a ControlNet, LIEM and the dynamic frequency loss.

    Args:
        channels, blocks, flow, steps, seed: see `DiffusionOnLite`.
        width: channels of both levels of the denoiser.

    Raises:
        ValueError: an option has an invalid value.
    """

    predicts, frequency, first = "residual", "paper", 899
    trailing = True
    shrink = 2

    def __init__(
        self,
        channels: int = 48,
        blocks: int = 2,
        flow: str = "dis",
        width: int = 32,
        steps: int = 2,
        seed: int = 1,
    ) -> None:
        super().__init__(channels, blocks, flow, steps, seed)
        check_positive(self.name, width=width)
        self.schedule = noise.shifted_cosine()
        self.denoiser = ControlledVideoUNet(
            UNetConfig(PHASES, (width, width), (False, False), 1, width, 1, 1, 1, "paper")
        )
        self.register_buffer("text", torch.zeros(1, 1, 1), persistent=False)
        # A ControlNet starts silent to protect a pretrained U-Net. Here there is none, and the
        # hint is the signal: it starts open, and the noisy input starts silent.
        control = self.denoiser.VideoControlNet
        nn.init.kaiming_normal_(control.input_hint_block.weight)
        for layer in control.zero_convs.modules():
            if isinstance(layer, nn.Conv2d):
                nn.init.dirac_(layer.weight)
        for layer in self.denoiser.modules():
            if isinstance(layer, InputConv):
                nn.init.zeros_(layer.weight)
            elif isinstance(layer, nn.Dropout):
                layer.p = 0

    def refine(self, condition: Tensor, flow: Tensor) -> Tensor:
        return self.sample(condition)

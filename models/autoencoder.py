"""Autoencoder (VAE) for latent diffusion.

Source: Rombach et al., "High-Resolution Image Synthesis with Latent Diffusion Models", CVPR 2022,
Sec. 3.1, by diffusers.
"""

from __future__ import annotations

from collections.abc import Sequence

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from models.common.base import add_base, optional_base_upsampler
from models.common.registry import Network, check_booleans, check_positive, register
from models.diffusion.latent import (
    AfterBlock,
    AfterLevel,
    Run,
    autoencoder,
    check_widths,
    decode,
    encode,
    identity,
    plainly,
)

LATENT_SCALE = 0.18215
"""Scale factor of Stable Diffusion's latents, which gives them unit variance."""

INITIAL_LOG_VARIANCE = -8.0
"""Initial log variance of the latents."""

MOMENTUM = 0.05
"""Weight of a training step in the running statistics of the latents."""


@register("autoencoder")
class Autoencoder(Network):
    """A VAE whose latents have zero mean and unit variance.

    They are normalised by running statistics, which are stored as buffers.

    Args:
        channels: widths of the levels, finest first. Every level after the first halves the
            resolution.
        layers: residual blocks per encoder level; decoder levels have one more.
        latents: latent channels.
        groups: groups of the group normalisations.
        attention: whether the coarsest level has self-attention.
        base: "none" as published. With "bilinear" or "bicubic", the first three latents carry the
            average-pooled frame, and the decoder output is added to the frame upsampled from them.
            Short trainings then start from a recognisable frame (after the shortcuts of Chen et
            al., "Deep Compression Autoencoder", ICLR 2025, Sec. 3.2).

    Raises:
        ValueError: an option has an invalid value.
    """

    mean: Tensor
    deviation: Tensor
    restores = False

    def __init__(
        self,
        channels: Sequence[int] = (128, 256, 512, 512),
        layers: int = 2,
        latents: int = 4,
        groups: int = 32,
        attention: bool = True,
        base: str = "none",
    ) -> None:
        super().__init__()
        levels = check_widths(self.name, "channels", channels)
        check_positive(self.name, layers=layers, latents=latents, groups=groups)
        check_booleans(self.name, attention=attention)
        self.upsample_base = optional_base_upsampler(self.name, base)
        self.reduction = 2 ** (len(levels) - 1)
        self.levels, self.layers, self.latents = levels, layers, latents
        self.kl = autoencoder(levels, layers, latents, groups, attention)
        # Start with little noise, so that the means are learnt before the variances.
        nn.init.constant_(self.kl.quant_conv.bias[latents:], INITIAL_LOG_VARIANCE)
        if self.upsample_base is not None:
            with torch.no_grad():
                self.kl.quant_conv.weight[:3] = 0
                self.kl.quant_conv.bias[:3] = 0
            nn.init.zeros_(self.kl.decoder.conv_out.weight)
            nn.init.zeros_(self.kl.decoder.conv_out.bias)
        self.register_buffer("mean", torch.zeros(latents, 1, 1))
        self.register_buffer("deviation", torch.full((latents, 1, 1), 1 / LATENT_SCALE))

    def forward(self, frames: Tensor) -> Tensor:
        """Encode and decode frames (N, 3, H, W), RGB in [0, 1]. The output is not clamped."""
        return self.decode(self.encode(frames)[0])

    def encode(self, frames: Tensor, run: Run = plainly) -> tuple[Tensor, list[Tensor]]:
        """Encode frames (N, 3, H, W), RGB in [0, 1], with sides that are multiples of `reduction`.

        Returns:
            The latents, which are the normalised means of their distributions; and the features of
            the encoder levels, finest first.
        """
        hidden, features = self.moments(frames, run)
        return (hidden.chunk(2, dim=1)[0] - self.mean) / self.deviation, features

    def moments(self, frames: Tensor, run: Run = plainly) -> tuple[Tensor, list[Tensor]]:
        """Run the encoder, and return the distribution of the latents and its features.

        The distribution is the means and log variances, concatenated to (N, 2 * latents, h, w). The
        features are those of each encoder level.
        """
        hidden, features = encode(self.kl.encoder, 2 * frames - 1, run)
        moments = self.kl.quant_conv(hidden)
        if self.upsample_base is not None:
            small = F.avg_pool2d(2 * frames - 1, self.reduction)
            moments = torch.cat([moments[:, :3] + small, moments[:, 3:]], dim=1)
        return moments, features

    def decode(
        self,
        latents: Tensor,
        after_block: AfterBlock = identity,
        after_level: AfterLevel = identity,
        run: Run = plainly,
    ) -> Tensor:
        """Decode latents (N, C, h, w) to frames, RGB, not clamped.

        The callbacks refine decoder features, see `models.diffusion.latent`.
        """
        raw = latents * self.deviation + self.mean
        frames = decode(
            self.kl.decoder, self.kl.post_quant_conv(raw), after_block, after_level, run
        )
        return (add_base(frames, raw[:, :3], self.upsample_base) + 1) / 2

    def train_on(self, frames: Tensor) -> dict[str, Tensor]:
        """The forward pass in training, which also updates the running statistics.

        Returns:
            `frames`, decoded from sampled latents, and `divergence`, the Kullback-Leibler
            divergence from the standard normal distribution per value (Kingma and Welling, ICLR
            2014, Appendix B).
        """
        mean, log_variance = self.moments(frames)[0].chunk(2, dim=1)
        log_variance = log_variance.clamp(-30, 20)
        sample = mean + torch.randn_like(mean) * (log_variance / 2).exp()
        with torch.no_grad():
            self.mean.lerp_(sample.mean((0, 2, 3)).view_as(self.mean), MOMENTUM)
            self.deviation.lerp_(sample.std((0, 2, 3)).view_as(self.deviation), MOMENTUM)
        decoded_frames = self.decode((sample - self.mean) / self.deviation)
        divergence = 0.5 * (mean.square() + log_variance.exp() - 1 - log_variance).mean()
        return {"frames": decoded_frames, "divergence": divergence}

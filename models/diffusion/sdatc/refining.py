"""Modules that SDATC adds to the autoencoder's decoder: temporal attention and feature warping.

Initially they change nothing.

Sources: SDATC (arXiv:2502.07381), Sec. III-D; for controllable feature warping, Wang et al.,
"Exploiting Diffusion Prior for Real-World Image Super-Resolution" (StableSR), IJCV 2024.
"""

from __future__ import annotations

import math

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from models.common.attention import attention
from models.common.zero_init import zero_init


class TemporalAttention(nn.Module):
    """Self-attention over the frames at every pixel of (N, T, channels, H, W).

    It follows a layer normalisation.
    """

    def __init__(self, channels: int) -> None:
        super().__init__()
        self.heads = math.gcd(channels, 8)
        self.norm = nn.LayerNorm(channels)
        self.qkv = nn.Linear(channels, 3 * channels, bias=False)
        self.proj = nn.Linear(channels, channels)

    def forward(self, x: Tensor) -> Tensor:
        tokens = self.norm(x.permute(0, 3, 4, 1, 2))
        projected = self.qkv(tokens).flatten(0, 2).chunk(3, dim=-1)
        query, key, value = (
            each.unflatten(-1, (self.heads, -1)).transpose(1, 2) for each in projected
        )
        attended = attention(query, key, value).transpose(1, 2).reshape(tokens.shape)
        return self.proj(attended).permute(0, 3, 4, 1, 2)


class SpatioTemporalAttention(nn.Module):
    """Spatio-temporal attention module (STAM), which follows a residual block (Eq. 8 to 10).

    It is a temporal convolution and temporal attention, weighted by `alpha` and `beta`, which are
    initially 0.
    """

    def __init__(self, channels: int) -> None:
        super().__init__()
        self.conv3d = nn.Conv3d(channels, channels, (3, 1, 1), padding=(1, 0, 0))
        self.tab = TemporalAttention(channels)
        self.alpha = nn.Parameter(torch.zeros(()))
        self.beta = nn.Parameter(torch.zeros(()))

    def forward(self, features: Tensor, frames: int) -> Tensor:
        """Keeps the shape (N * T, channels, H, W). `frames` is T."""
        clip = features.unflatten(0, (-1, frames))
        mixed = self.conv3d(clip.transpose(1, 2)).transpose(1, 2)
        blended = clip + self.alpha * (mixed - clip)
        return (blended + self.beta * self.tab(blended)).flatten(0, 1)


class ResidualBlock(nn.Module):
    """A residual block from (N, inputs, H, W) to (N, outputs, H, W).

    It applies group normalisation, SiLU and a convolution twice.
    """

    def __init__(self, inputs: int, outputs: int, groups: int) -> None:
        super().__init__()
        self.layers = nn.Sequential(
            nn.GroupNorm(math.gcd(inputs, groups), inputs),
            nn.SiLU(),
            nn.Conv2d(inputs, outputs, 3, padding=1),
            nn.GroupNorm(math.gcd(outputs, groups), outputs),
            nn.SiLU(),
            nn.Conv2d(outputs, outputs, 3, padding=1),
        )
        self.shortcut = nn.Identity() if inputs == outputs else nn.Conv2d(inputs, outputs, 1)

    def forward(self, x: Tensor) -> Tensor:
        return self.shortcut(x) + self.layers(x)


class ResidualDense(nn.Module):
    """A densely connected block with a skip connection (ESRGAN, ECCVW 2018, Sec. 3.1)."""

    def __init__(self, channels: int, growth: int) -> None:
        super().__init__()
        self.convs = nn.ModuleList(
            nn.Conv2d(channels + index * growth, growth, 3, padding=1) for index in range(4)
        )
        self.last = nn.Conv2d(channels + 4 * growth, channels, 3, padding=1)

    def forward(self, x: Tensor) -> Tensor:
        features = x
        for conv in self.convs:
            features = torch.cat([features, F.leaky_relu(conv(features), 0.2)], dim=1)
        return x + 0.2 * self.last(features)


class FeatureWarping(nn.Module):
    """Controllable feature warping (CFW): corrects decoder features by encoder features.

    `fidelity` is the strength of the correction (Eq. 11; StableSR, Eq. 3), which is initially zero.
    `growth` is the width of the layers inside the two dense blocks.
    """

    def __init__(self, channels: int, groups: int, growth: int = 32) -> None:
        super().__init__()
        self.correct = nn.Sequential(
            ResidualBlock(2 * channels, channels, groups),
            ResidualDense(channels, growth),
            ResidualDense(channels, growth),
            ResidualBlock(channels, channels, groups),
            zero_init(nn.Conv2d(channels, channels, 1)),
        )

    def forward(self, decoded: Tensor, encoded: Tensor, fidelity: float) -> Tensor:
        """Decoder and encoder features, (N, channels, H, W) each, to the same shape."""
        return decoded + fidelity * self.correct(torch.cat([encoded, decoded], dim=1))

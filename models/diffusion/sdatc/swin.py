"""Residual Swin Transformer blocks, and SDATC's distortion control module, which uses them.

Sources: Liang et al., "SwinIR: Image Restoration Using Swin Transformer", ICCVW 2021; Liu et al.,
"Swin Transformer", ICCV 2021; SDATC (arXiv:2502.07381), Sec. III-B. Parameter names are those of
SwinIR.
"""

from __future__ import annotations

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from models.common.attention import attention
from models.common.base import add_base, optional_base_upsampler


class WindowAttention(nn.Module):
    """Self-attention within windows, with a learnt relative position bias for every head.

    Args:
        channels: width of the features, a multiple of `heads`.
        heads: attention heads.
        window: side of a window in pixels.
    """

    relative_positions: Tensor

    def __init__(self, channels: int, heads: int, window: int) -> None:
        super().__init__()
        self.heads = heads
        self.qkv = nn.Linear(channels, 3 * channels)
        self.proj = nn.Linear(channels, channels)
        self.relative_position_bias_table = nn.Parameter(torch.zeros((2 * window - 1) ** 2, heads))
        nn.init.trunc_normal_(self.relative_position_bias_table, std=0.02)
        rows, columns = (
            part.flatten()
            for part in torch.meshgrid(torch.arange(window), torch.arange(window), indexing="ij")
        )
        dy, dx = (part[:, None] - part + window - 1 for part in (rows, columns))
        self.register_buffer("relative_positions", dy * (2 * window - 1) + dx, persistent=False)

    def forward(self, x: Tensor, mask: Tensor | None, partners: list[int] | None = None) -> Tensor:
        """Attend within windows (N, K, pixels, channels), and return the same shape.

        `mask` is (K, pixels, pixels), true where attention is blocked, or None. With `partners`,
        image n attends to the windows of image `partners[n]` instead of its own.
        """
        count, windows, pixels, channels = x.shape
        query, key, value = (
            self.qkv(x).view(count, windows, pixels, 3, self.heads, -1).permute(3, 0, 1, 4, 2, 5)
        )
        if partners is not None:
            key, value = key[partners], value[partners]
        bias = self.relative_position_bias_table[self.relative_positions].permute(2, 0, 1)[None]
        if mask is not None:
            bias = bias.masked_fill(mask[:, None], -torch.inf)
        attended = attention(query, key, value, bias.to(query.dtype).expand(1, windows, -1, -1, -1))
        return self.proj(attended.transpose(2, 3).reshape(count, windows, pixels, channels))


class MLP(nn.Module):
    """Two linear layers with a GELU in between."""

    def __init__(self, channels: int, hidden: int) -> None:
        super().__init__()
        self.fc1, self.fc2 = nn.Linear(channels, hidden), nn.Linear(hidden, channels)

    def forward(self, x: Tensor) -> Tensor:
        return self.fc2(F.gelu(self.fc1(x)))


class SwinLayer(nn.Module):
    """Window attention and an MLP (Swin Transformer, Eq. 3).

    Each follows a layer normalisation and has a skip connection. If `shifted`, the windows are
    shifted by half their size.
    """

    def __init__(self, channels: int, heads: int, window: int, shifted: bool) -> None:
        super().__init__()
        self.window, self.shift = window, window // 2 if shifted else 0
        self.norm1, self.norm2 = nn.LayerNorm(channels), nn.LayerNorm(channels)
        self.attn = WindowAttention(channels, heads, window)
        self.mlp = MLP(channels, 2 * channels)

    def forward(self, x: Tensor) -> Tensor:
        """Keeps the shape (N, H, W, channels). H and W are multiples of the window."""
        height, width = x.shape[1:3]
        shift = self.shift if height > self.window or width > self.window else 0
        windows = self._windows(self.norm1(x).roll((-shift, -shift), (1, 2)))
        mask = self._mask(height, width, shift, x.device) if shift else None
        attended = self.attend(windows, mask)
        x = x + self._merge(attended, height, width).roll((shift, shift), (1, 2))
        return x + self.mlp(self.norm2(x))

    def attend(self, windows: Tensor, mask: Tensor | None) -> Tensor:
        """The attention of the layer, see `WindowAttention.forward`."""
        return self.attn(windows, mask)

    def _windows(self, x: Tensor) -> Tensor:
        """Split (N, H, W, C) into windows (N, K, pixels, C)."""
        count, height, width, channels = x.shape
        side = self.window
        x = x.view(count, height // side, side, width // side, side, channels).transpose(2, 3)
        return x.reshape(count, -1, side * side, channels)

    def _merge(self, windows: Tensor, height: int, width: int) -> Tensor:
        """The inverse of `_windows`."""
        count, side = len(windows), self.window
        x = windows.view(count, height // side, width // side, side, side, -1).transpose(2, 3)
        return x.reshape(count, height, width, -1)

    def _mask(self, height: int, width: int, shift: int, device: torch.device) -> Tensor:
        """Return the mask that blocks attention between opposite edges in shifted windows."""
        rows, columns = (
            torch.arange(side, device=device) >= side - shift for side in (height, width)
        )
        regions = (2 * rows[:, None] + columns[None]).view(1, height, width, 1)
        region = self._windows(regions)[0, ..., 0]
        return region[:, :, None] != region[:, None]


class Group(nn.Module):
    """A chain of Swin layers, every second one shifted."""

    def __init__(
        self,
        channels: int,
        heads: int,
        window: int,
        layers: int,
        layer_type: type[SwinLayer] = SwinLayer,
    ) -> None:
        super().__init__()
        self.blocks = nn.Sequential(
            *(layer_type(channels, heads, window, bool(index % 2)) for index in range(layers))
        )

    def forward(self, x: Tensor) -> Tensor:
        return self.blocks(x)


class RSTB(nn.Module):
    """Residual Swin Transformer block on (N, channels, H, W) (SwinIR, Eq. 5).

    It is Swin layers and a convolution, with a skip connection.
    """

    def __init__(
        self,
        channels: int,
        heads: int,
        window: int,
        layers: int,
        layer_type: type[SwinLayer] = SwinLayer,
    ) -> None:
        super().__init__()
        self.residual_group = Group(channels, heads, window, layers, layer_type)
        self.conv = nn.Conv2d(channels, channels, 3, padding=1)

    def forward(self, x: Tensor) -> Tensor:
        return x + self.conv(self.residual_group(x.permute(0, 2, 3, 1)).permute(0, 3, 1, 2))


class DistortionControl(nn.Module):
    """Distortion control module of SDATC: upsamples LR frames ×4 and cleans them (Eq. 4).

    Args:
        network: name of the network that contains the module, for error messages.
        channels: width of the features, a multiple of `heads`.
        blocks, layers: number of RSTBs, and Swin layers in each.
        heads, window: of the attention.
        hidden: width of the layers at the output resolution.
        base: "none" as published, or how the LR frames are upsampled before the output is added.

    Raises:
        ValueError: there is no such base.
    """

    layer_type: type[SwinLayer] = SwinLayer

    def __init__(
        self,
        network: str,
        channels: int,
        blocks: int,
        layers: int,
        heads: int,
        window: int,
        hidden: int,
        base: str,
    ) -> None:
        super().__init__()
        self.upsample_base = optional_base_upsampler(network, base)
        self.conv_first: nn.Module = nn.Conv2d(3, channels, 3, padding=1)
        self.layers = nn.ModuleList(
            RSTB(channels, heads, window, layers, self.layer_type) for _ in range(blocks)
        )
        self.norm = nn.LayerNorm(channels)
        self.conv_after_body = nn.Conv2d(channels, channels, 3, padding=1)
        self.conv_before_upsample = nn.Sequential(
            nn.Conv2d(channels, hidden, 3, padding=1), nn.LeakyReLU()
        )
        up = [
            nn.Sequential(nn.Conv2d(hidden, 4 * hidden, 3, padding=1), nn.PixelShuffle(2))
            for _ in range(2)
        ]
        self.upsample = nn.Sequential(*(layer for pair in up for layer in pair))
        self.conv_last = nn.Conv2d(hidden, 3, 3, padding=1)
        if self.upsample_base is not None:  # the initial output is the base
            nn.init.zeros_(self.conv_last.weight)
            nn.init.zeros_(self.conv_last.bias)  # type: ignore[arg-type]

    def forward(self, frames: Tensor) -> Tensor:
        """Clean and upsample frames (N, 3, h, w), RGB in [0, 1], to (N, 3, 4h, 4w).

        h and w are multiples of the window. The result is not clamped.
        """
        shallow = self.conv_first(frames)
        deep = shallow
        for layer in self.layers:
            deep = layer(deep)
        deep = self.norm(deep.permute(0, 2, 3, 1)).permute(0, 3, 1, 2)
        x = self.upsample(self.conv_before_upsample(self.conv_after_body(deep) + shallow))
        return add_base(self.conv_last(x), frames, self.upsample_base)

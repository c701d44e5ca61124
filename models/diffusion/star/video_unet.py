"""Denoiser of STAR: a U-Net with alternating spatial and temporal layers.

A ControlNet conditions it on the LR clip.

Sources: Xie et al., STAR, arXiv:2501.02976, Sec. 3.1; for the layers, Zhang et al., "I2VGen-XL",
arXiv:2311.04145, and Wang et al., "ModelScope Text-to-Video", arXiv:2308.06571. Parameter names are
those of STAR's release, misspellings included.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

import torch
from torch import Tensor, nn
from torch.nn import functional as F
from torch.utils.checkpoint import checkpoint

from models.common.attention import attention
from models.common.zero_init import zero_init
from models.diffusion.control import timestep_embedding
from models.diffusion.star.liem import SpatialGate, TemporalGate, normalise_and_gate

DROPOUT = 0.1


class Conditioning(NamedTuple):
    """The inputs of a layer besides its features.

    They are the time embedding (N, channels), the text embeddings (N, tokens, size), the number of
    frames per clip, and whether activations are computed again for the backward pass instead of
    being kept.
    """

    time: Tensor
    text: Tensor
    frames: int
    recompute: bool = False


def _apply(layer: nn.Module, x: Tensor, conditioning: Conditioning) -> Tensor:
    if conditioning.recompute and torch.is_grad_enabled():
        return checkpoint(layer, x, conditioning, use_reentrant=False)
    return layer(x, conditioning)


def _norm_silu(inputs: int, layer: nn.Module, groups: int, dropout: bool = False) -> nn.Sequential:
    """Group normalisation, SiLU, optional dropout, and a layer."""
    return nn.Sequential(
        nn.GroupNorm(groups, inputs), nn.SiLU(), *([nn.Dropout(DROPOUT)] if dropout else []), layer
    )


class TemporalConv(nn.Module):
    """Four temporal convolutions of (N * T, channels, H, W), with a skip connection.

    The last one is initially zero.
    """

    def __init__(self, channels: int, groups: int) -> None:
        super().__init__()
        for index in range(1, 5):
            conv = nn.Conv3d(channels, channels, (3, 1, 1), padding=(1, 0, 0))
            setattr(self, f"conv{index}", _norm_silu(channels, conv, groups, dropout=index > 1))
        nn.init.zeros_(conv.weight)
        nn.init.zeros_(conv.bias)  # type: ignore[arg-type]

    def forward(self, x: Tensor, conditioning: Conditioning) -> Tensor:
        clip = x.unflatten(0, (-1, conditioning.frames)).transpose(1, 2)
        inner = clip
        for index in range(1, 5):
            inner = getattr(self, f"conv{index}")(inner)
        return (clip + inner).transpose(1, 2).flatten(0, 1)


class Residual(nn.Module):
    """A residual block with time embedding, followed by temporal convolutions.

    It maps (N * T, inputs, H, W) to (N * T, outputs, H, W).
    """

    def __init__(self, inputs: int, outputs: int, embedding: int, groups: int) -> None:
        super().__init__()
        self.in_layers = _norm_silu(inputs, nn.Conv2d(inputs, outputs, 3, padding=1), groups)
        self.emb_layers = nn.Sequential(nn.SiLU(), nn.Linear(embedding, outputs))
        self.out_layers = _norm_silu(
            outputs, zero_init(nn.Conv2d(outputs, outputs, 3, padding=1)), groups, dropout=True
        )
        self.skip_connection = nn.Identity() if inputs == outputs else nn.Conv2d(inputs, outputs, 1)
        self.temopral_conv = TemporalConv(outputs, groups)

    def forward(self, x: Tensor, conditioning: Conditioning) -> Tensor:
        inner = self.in_layers(x) + self.emb_layers(conditioning.time)[..., None, None]
        return self.temopral_conv(self.skip_connection(x) + self.out_layers(inner), conditioning)


class Attention(nn.Module):
    """Self-attention of tokens (N, K, channels), or cross-attention to others (N, L, size)."""

    def __init__(self, channels: int, text_size: int, heads: int) -> None:
        super().__init__()
        self.heads = heads
        self.to_q, self.to_k, self.to_v = (
            nn.Linear(width, channels, bias=False) for width in (channels, text_size, text_size)
        )
        self.to_out = nn.Sequential(nn.Linear(channels, channels), nn.Dropout(0.0))

    def forward(self, tokens: Tensor, others: Tensor | None = None) -> Tensor:
        others = tokens if others is None else others
        query, key, value = (
            layer(part).unflatten(-1, (self.heads, -1)).transpose(1, 2)
            for layer, part in ((self.to_q, tokens), (self.to_k, others), (self.to_v, others))
        )
        return self.to_out(attention(query, key, value).transpose(1, 2).flatten(2))


class GatedGELU(nn.Module):
    """GEGLU: a linear layer, half of which is gated by the GELU of the other half.

    Source: Shazeer, arXiv:2002.05202.
    """

    def __init__(self, channels: int, hidden: int) -> None:
        super().__init__()
        self.proj = nn.Linear(channels, 2 * hidden)

    def forward(self, x: Tensor) -> Tensor:
        value, gate = self.proj(x).chunk(2, dim=-1)
        return value * F.gelu(gate)


class FeedForward(nn.Module):
    """A gated feed-forward network with a hidden layer four times as wide."""

    def __init__(self, channels: int) -> None:
        super().__init__()
        self.net = nn.Sequential(
            GatedGELU(channels, 4 * channels), nn.Dropout(0.0), nn.Linear(4 * channels, channels)
        )

    def forward(self, x: Tensor) -> Tensor:
        return self.net(x)


class Block(nn.Module):
    """A Transformer block with STAR's gates: self-attention, then cross-attention to text.

    `text_size` is the size of the text embeddings. If it is None, the second attention is
    self-attention, too.
    """

    def __init__(self, channels: int, text_size: int | None, heads: int, liem: str) -> None:
        super().__init__()
        self.liem = liem
        self.attn1 = Attention(channels, channels, heads)
        self.attn2 = Attention(channels, text_size or channels, heads)
        self.ff = FeedForward(channels)
        self.norm1, self.norm2, self.norm3 = (nn.LayerNorm(channels) for _ in range(3))
        gates = liem != "none"
        self.local1 = (SpatialGate() if text_size else TemporalGate()) if gates else None
        self.local2 = TemporalGate() if gates and not text_size else None

    def forward(self, x: Tensor, text: Tensor | None, size: tuple[int, int]) -> Tensor:
        x = x + self.attn1(normalise_and_gate(self.liem, self.local1, self.norm1, x, size))
        x = x + self.attn2(normalise_and_gate(self.liem, self.local2, self.norm2, x, size), text)
        return x + self.ff(self.norm3(x))


class SpatialTransformer(nn.Module):
    """A residual Transformer block over the pixels of every frame of (N * T, channels, H, W)."""

    def __init__(self, channels: int, text_size: int, heads: int, groups: int, liem: str) -> None:
        super().__init__()
        self.norm = nn.GroupNorm(groups, channels, eps=1e-6)
        self.proj_in = nn.Linear(channels, channels)
        self.transformer_blocks = nn.ModuleList([Block(channels, text_size, heads, liem)])
        self.proj_out = nn.Linear(channels, channels)
        nn.init.zeros_(self.proj_out.weight)
        nn.init.zeros_(self.proj_out.bias)

    def forward(self, x: Tensor, conditioning: Conditioning) -> Tensor:
        size = (x.shape[-2], x.shape[-1])
        tokens = self.proj_in(self.norm(x).flatten(2).transpose(1, 2))
        tokens = self.transformer_blocks[0](tokens, conditioning.text, size)
        return x + self.proj_out(tokens).transpose(1, 2).unflatten(2, size)


class TemporalTransformer(nn.Module):
    """A residual Transformer block over the frames at every pixel of (N * T, channels, H, W)."""

    def __init__(self, channels: int, heads: int, head: int, groups: int, liem: str) -> None:
        super().__init__()
        inner = heads * head
        self.norm = nn.GroupNorm(groups, channels, eps=1e-6)
        self.proj_in = nn.Conv1d(channels, inner, 1)
        self.transformer_blocks = nn.ModuleList([Block(inner, None, heads, liem)])
        self.proj_out = nn.Conv1d(inner, channels, 1)
        nn.init.zeros_(self.proj_out.weight)
        nn.init.zeros_(self.proj_out.bias)  # type: ignore[arg-type]

    def forward(self, x: Tensor, conditioning: Conditioning) -> Tensor:
        height, width = size = (x.shape[-2], x.shape[-1])
        # The normalisation covers all frames of a clip.
        clip = self.norm(x.unflatten(0, (-1, conditioning.frames)).transpose(1, 2))
        tokens = self.proj_in(clip.permute(0, 3, 4, 2, 1).flatten(0, 2).mT).mT
        tokens = self.transformer_blocks[0](tokens, None, size)
        attended = self.proj_out(tokens.transpose(1, 2)).unflatten(0, (-1, height, width))
        return x + attended.permute(0, 4, 1, 2, 3).flatten(0, 1).permute(0, 3, 1, 2)


class Downsample(nn.Module):
    """Downsampling ×2 by a strided convolution.

    Two padding rows at top and bottom turn h rows into h / 2 + 1.
    """

    def __init__(self, channels: int) -> None:
        super().__init__()
        self.op = nn.Conv2d(channels, channels, 3, stride=2, padding=(2, 1))

    def forward(self, x: Tensor, conditioning: Conditioning) -> Tensor:
        return self.op(x)


class Upsample(nn.Module):
    """Upsampling ×2 without the first and last row, which reverses the padding of `Downsample`."""

    def __init__(self, channels: int) -> None:
        super().__init__()
        self.conv = nn.Conv2d(channels, channels, 3, padding=1)

    def forward(self, x: Tensor, conditioning: Conditioning) -> Tensor:
        return self.conv(F.interpolate(x, scale_factor=2, mode="nearest")[..., 1:-1, :])


class InputConv(nn.Conv2d):
    """The first convolution, after which the control hint is added."""

    def forward(self, x: Tensor, conditioning: Conditioning) -> Tensor:  # type: ignore[override]
        return super().forward(x)


class UNetConfig(NamedTuple):
    """Configuration of a U-Net.

    Attributes:
        latents: latent channels.
        channels: widths of the levels, finest first.
        attention: for each level, whether it has Transformers.
        blocks: residual blocks per level.
        head: channels per attention head.
        first_heads: heads of the first temporal Transformer.
        context: size of the text embeddings.
        groups: groups of the group normalisations.
        liem: form of the gates, see `models.diffusion.star.liem`.
        local: the Transformers that have gates: "both" kinds, or the "spatial" or "temporal" ones.
    """

    latents: int
    channels: tuple[int, ...]
    attention: Sequence[bool]
    blocks: int
    head: int
    first_heads: int
    context: int
    groups: int
    liem: str
    local: str = "both"


class Encoder(nn.Module):
    """Encoder and middle block of the U-Net."""

    def __init__(self, config: UNetConfig) -> None:
        super().__init__()
        latents, channels, attention, blocks, head, first_heads, context, groups, *_ = config
        self.widths, self._context, self._head, self._groups = channels, context, head, groups
        self._spatial_liem = "none" if config.local == "temporal" else config.liem
        self._temporal_liem = "none" if config.local == "spatial" else config.liem
        finest, embedding = channels[0], 4 * channels[0]
        self.time_embed = nn.Sequential(
            nn.Linear(finest, embedding), nn.SiLU(), nn.Linear(embedding, embedding)
        )
        first = TemporalTransformer(finest, first_heads, head, groups, self._temporal_liem)
        self.input_blocks = nn.ModuleList(
            [nn.ModuleList([InputConv(latents, finest, 3, padding=1), first])]
        )
        self.skip_channels = [finest]
        width = finest
        for level, (output, attends) in enumerate(zip(channels, attention, strict=True)):
            for _ in range(blocks):
                self.input_blocks.append(
                    nn.ModuleList(
                        [
                            Residual(width, output, embedding, groups),
                            *self.transformers(output, attends),
                        ]
                    )
                )
                self.skip_channels.append(output)
                width = output
            if level < len(channels) - 1:
                self.input_blocks.append(Downsample(output))
                self.skip_channels.append(output)
        middle = [
            Residual(width, width, embedding, groups),
            *self.transformers(width, True),
            Residual(width, width, embedding, groups),
        ]
        self.middle_block = nn.ModuleList(middle)

    def transformers(self, channels: int, attends: bool) -> list[nn.Module]:
        """A spatial and a temporal Transformer, or none."""
        if not attends:
            return []
        heads = channels // self._head
        return [
            SpatialTransformer(channels, self._context, heads, self._groups, self._spatial_liem),
            TemporalTransformer(channels, heads, self._head, self._groups, self._temporal_liem),
        ]

    def conditioning(
        self, times: Tensor, text: Tensor, frames: int, recompute: bool = False
    ) -> Conditioning:
        """Build the conditioning of all layers for N clips.

        The time steps are (N,), and the text embeddings (N, tokens, size).
        """
        time = self.time_embed(timestep_embedding(times, self.widths[0]).to(text.dtype))
        return Conditioning(
            time.repeat_interleave(frames, 0), text.repeat_interleave(frames, 0), frames, recompute
        )

    def encode(
        self, x: Tensor, conditioning: Conditioning, hint: Tensor | None = None
    ) -> list[Tensor]:
        """Return the outputs of all encoder blocks, followed by that of the middle block.

        `x` is (N * T, C, h, w). The hint is added after the first convolution.
        """
        outputs = []
        for block in self.input_blocks:
            for layer in block if isinstance(block, nn.ModuleList) else [block]:
                x = _apply(layer, x, conditioning)
                if hint is not None:
                    x, hint = x + hint, None
            outputs.append(x)
        for layer in self.middle_block:
            x = _apply(layer, x, conditioning)
        return [*outputs, x]


class VideoControlNet(Encoder):
    """A copy of the encoder for the latents of the LR clip.

    Its outputs pass convolutions that are initially zero.
    """

    def __init__(self, config: UNetConfig) -> None:
        super().__init__(config)
        self.zero_convs = nn.ModuleList(
            nn.Sequential(zero_init(nn.Conv2d(width, width, 1))) for width in self.skip_channels
        )
        coarsest = config.channels[-1]
        self.middle_block_out = nn.Sequential(zero_init(nn.Conv2d(coarsest, coarsest, 1)))
        self.input_hint_block = zero_init(
            nn.Conv2d(config.latents, config.channels[0], 3, padding=1)
        )

    def forward(
        self,
        x: Tensor,
        hint: Tensor,
        times: Tensor,
        text: Tensor,
        frames: int,
        recompute: bool = False,
    ) -> list[Tensor]:
        *outputs, middle = self.encode(
            x, self.conditioning(times, text, frames, recompute), self.input_hint_block(hint)
        )
        return [
            *(conv(part) for conv, part in zip(self.zero_convs, outputs, strict=True)),
            self.middle_block_out(middle),
        ]


class ControlledVideoUNet(Encoder):
    """The complete denoiser.

    With n halvings, the width of the latents must be a multiple of 2^n, and their height 2 more
    than such a multiple (see `Downsample`). For n = 1 both conditions are the same.
    """

    def __init__(self, config: UNetConfig) -> None:
        super().__init__(config)
        channels, blocks, groups = config.channels, config.blocks, config.groups
        embedding, width, skips = 4 * channels[0], channels[-1], list(self.skip_channels)
        self.output_blocks = nn.ModuleList()
        for level in reversed(range(len(channels))):
            output = channels[level]
            for index in range(blocks + 1):
                layers = [
                    Residual(width + skips.pop(), output, embedding, groups),
                    *self.transformers(output, config.attention[level]),
                ]
                if level and index == blocks:
                    layers.append(Upsample(output))
                self.output_blocks.append(nn.ModuleList(layers))
                width = output
        self.out = _norm_silu(
            width, zero_init(nn.Conv2d(width, config.latents, 3, padding=1)), groups
        )
        self.VideoControlNet = VideoControlNet(config)

    @property
    def halvings(self) -> int:
        """Number of times the resolution is halved."""
        return len(self.widths) - 1

    def predict(
        self, noisy: Tensor, hint: Tensor, times: Tensor, text: Tensor, recompute: bool = False
    ) -> Tensor:
        """The output of the denoiser, of the shape of the latents.

        STAR's predicts the velocity, `alpha * noise - sigma * x`.

        Args:
            noisy: latents (N, T, C, h, w).
            hint: latents of the LR clip, of the same shape.
            times: time steps, (N,).
            text: text embeddings, (N, tokens, size).
            recompute: see `Conditioning`.
        """
        frames = noisy.shape[1]
        x = noisy.flatten(0, 1)
        control = self.VideoControlNet(x, hint.flatten(0, 1), times, text, frames, recompute)
        conditioning = self.conditioning(times, text, frames, recompute)
        *skips, x = (
            skip + added for skip, added in zip(self.encode(x, conditioning), control, strict=True)
        )
        del control  # as large as all skip connections
        for block in self.output_blocks:
            x = torch.cat([x, skips.pop()], dim=1)
            for layer in block:  # type: ignore[attr-defined]
                x = _apply(layer, x, conditioning)
        return self.out(x).unflatten(0, noisy.shape[:2])

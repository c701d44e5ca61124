"""A faster image encoder for SAM 2.

It uses the layers of transformers' `Sam2Model` and computes what `get_image_embeddings` does, in
another order. Features stay channels-last, windows are not padded, and a
CPU takes a few rows of windows at a time, so that they stay in its cache.

Source: Ryali et al., "Hiera: A Hierarchical Vision Transformer without the Bells-and-Whistles",
ICML 2023.
"""

from __future__ import annotations

import math
from typing import Any

import torch
from torch import Tensor

from pipelines.priors import products

BAND_PIXELS = 1024
"""A CPU takes the fewest rows of windows that have this many pixels."""


class Encoder:
    """Embeds frames as `network`, a `Sam2Model` after `products.use_onednn`, does.

    Their side is that of its configuration.
    """

    def __init__(self, network: Any) -> None:
        self._network = network
        self._backbone = network.vision_encoder.backbone
        self._neck = network.vision_encoder.neck
        self._has_gelu = self._backbone.config.hidden_act == "gelu"
        with torch.no_grad():
            finest = network.backbone_feature_sizes[0]
            self._positions = self._backbone._get_pos_embed(finest).contiguous()

    def __call__(self, pixels: Tensor) -> list[Tensor]:
        """Embed frames (N, 3, side, side) as (N, C, H, W) at 1/4, 1/8 and 1/16 of their side."""
        patches = self._backbone.patch_embed(pixels.contiguous(memory_format=torch.channels_last))
        x = patches + self._positions
        stages = []
        for index, block in enumerate(self._backbone.blocks):
            bands = _bands(x, block.window_size)
            x = _join([_block(block, band, self._has_gelu) for band in bands], dim=1)
            if index in self._backbone.stage_ends:
                stages.append(x)
        decoder = self._network.mask_decoder
        levels = [
            self._level(stages, index, conv.weight.flatten(1)).add_(conv.bias)
            for index, conv in enumerate((decoder.conv_s0, decoder.conv_s1))
        ]
        levels.append(self._level(stages, 2).add_(self._network.no_memory_embedding))
        return [level.permute(0, 3, 1, 2) for level in levels]

    def _level(self, stages: list[Tensor], index: int, mixing: Tensor | None = None) -> Tensor:
        """Return a level (N, H, W, C) of the feature pyramid, or its product with `mixing` (K, C).

        The pyramid is linear, so `mixing` is applied to its weights instead of its pixels.
        """
        conv = self._neck.convs[-1 - index]
        weight, bias = conv.weight.flatten(1), conv.bias
        if mixing is not None:
            weight, bias = mixing @ weight, mixing @ bias
        level = products.linear(stages[index], weight, bias)
        if index in self._neck.fpn_top_down_levels and index + 1 < len(stages):
            coarser = self._level(stages, index + 1, mixing)
            level += coarser.repeat_interleave(2, dim=1).repeat_interleave(2, dim=2)
        return level


def _bands(x: Tensor, window: int) -> tuple[Tensor, ...]:
    """Split (N, H, W, C) into rows that do not attend to each other. A `window` of 0 is global."""
    if not window or not x.is_cpu:
        return (x,)
    windows = math.ceil(BAND_PIXELS / (window * x.shape[2]))
    return x.split(windows * window, dim=1)


def _block(block: Any, x: Tensor, fused: bool) -> Tensor:
    """Apply a `Sam2MultiScaleBlock` to (N, H, W, C). `fused` says that its activation is GELU."""
    normalised = block.layer_norm1(x)
    if block.dim != block.dim_out:
        x = _pool(block.proj(normalised), block.query_stride)
    attended = _attend(block.attn, normalised, block.window_size)
    x, mlp = block.attn.proj(attended, skip=x), block.mlp
    hidden = mlp.proj_in(block.layer_norm2(x), gelu=fused)
    out: Tensor = mlp.proj_out(hidden if fused else mlp.activation(hidden), skip=x)
    return out


def _attend(attention: Any, x: Tensor, window: int) -> Tensor:
    """Self-attention within the windows of (N, H, W, C), before its output projection.

    The result is smaller if the queries are pooled.
    """
    projected = attention.qkv(x)
    if not window:
        return _attend_within(attention, projected, x.shape[1], x.shape[2])
    rows = []
    for strip in _whole_and_rest(projected, window, dim=1):
        parts = []
        for part in _whole_and_rest(strip, window, dim=2):
            tall, wide = min(window, part.shape[1]), min(window, part.shape[2])
            parts.append(_attend_within(attention, part, tall, wide, window**2 - tall * wide))
        rows.append(_join(parts, dim=2))
    return _join(rows, dim=1)


def _whole_and_rest(x: Tensor, window: int, dim: int) -> tuple[Tensor, ...]:
    """Split an axis into its whole windows and the rest, leaving out an empty part."""
    return x.split(max(window, x.shape[dim] // window * window), dim)


def _attend_within(
    attention: Any, projected: Tensor, tall: int, wide: int, padding: int = 0
) -> Tensor:
    """Attention of queries, keys and values (N, H, W, 3 C) within windows of `tall` x `wide`.

    Hiera pads each window with `padding` pixels of zeros. Their key and value is the projection's
    bias, so one pixel with that many times the weight stands for them all.
    """
    count, height, width, _ = projected.shape
    rows, columns = height // tall, width // wide
    windows = projected.reshape(count * rows, tall, columns, wide, -1).transpose(1, 2).flatten(0, 1)
    queries, keys, values = windows.chunk(3, dim=3)
    queries = _pool(queries, attention.query_stride)
    _, tall, wide, channels = queries.shape
    queries, keys, values = (each.flatten(1, 2) for each in (queries, keys, values))
    log_weights = None
    if padding:
        _, key, value = attention.qkv.bias.expand(len(windows), 1, -1).chunk(3, dim=2)
        keys, values = torch.cat([key, keys], dim=1), torch.cat([value, values], dim=1)
        log_weights = keys.new_zeros(1, keys.shape[1])
        log_weights[:, :1].fill_(math.log(padding))
    queries, keys, values = (
        each.unflatten(2, (attention.num_attention_heads, -1)).transpose(1, 2)
        for each in (queries, keys, values)
    )
    mixed = products.attention(queries, keys, values, log_weights).transpose(1, 2)
    in_rows = mixed.reshape(count * rows, columns, tall, wide, channels).transpose(1, 2)
    return in_rows.reshape(count, rows * tall, columns * wide, channels)


def _join(parts: list[Tensor], dim: int) -> Tensor:
    """Concatenate tensors, without copying a single one."""
    return parts[0] if len(parts) == 1 else torch.cat(parts, dim)


def _pool(x: Tensor, stride: tuple[int, int] | None) -> Tensor:
    """Max-pool (N, H, W, C), if there is a `stride`."""
    if stride is None:
        return x
    return x.unflatten(2, (-1, stride[1])).unflatten(1, (-1, stride[0])).amax(2).amax(3)

"""Denoiser and autoencoder of latent diffusion.

They come from diffusers (Apache-2.0).

Source: Rombach et al., "High-Resolution Image Synthesis with Latent Diffusion Models", CVPR 2022.
Parameter names are those of diffusers.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import TYPE_CHECKING, Any

import torch
from torch import Tensor, nn
from torch.utils.checkpoint import checkpoint

if TYPE_CHECKING:
    from diffusers import AutoencoderKL, UNet2DConditionModel
    from diffusers.models.autoencoders.vae import Decoder, Encoder


def check_widths(network: str, option: str, value: Sequence[int]) -> tuple[int, ...]:
    """Check that an option is a list of positive integers, one per level, and return it as a tuple.

    Raises:
        ValueError: it is not.
    """
    if (
        isinstance(value, str)
        or not value
        or any(not isinstance(part, int) or part < 1 for part in value)
    ):
        raise ValueError(
            f"option {option!r} of {network} is {value!r}: give a list of positive integers, one for each level."
        )
    return tuple(value)


def autoencoder(
    channels: tuple[int, ...], layers: int, latents: int, groups: int, attention: bool
) -> AutoencoderKL:
    """Create an `AutoencoderKL`.

    Args:
        channels: widths of the levels, finest first. Every level after the first halves the
            resolution.
        layers: residual blocks per level.
        latents: latent channels.
        groups: groups of the group normalisations.
        attention: whether the coarsest level has self-attention.

    Raises:
        ValueError: `groups` does not divide the channels.
    """
    from diffusers import AutoencoderKL

    _check(channels, groups)
    return AutoencoderKL(
        down_block_types=("DownEncoderBlock2D",) * len(channels),
        up_block_types=("UpDecoderBlock2D",) * len(channels),
        block_out_channels=channels,
        layers_per_block=layers,
        latent_channels=latents,
        norm_num_groups=groups,
        mid_block_add_attention=attention,
    )


def denoiser(
    channels: tuple[int, ...],
    attention: Sequence[bool],
    layers: int,
    latents: int,
    context: int,
    head: int,
    groups: int,
) -> UNet2DConditionModel:
    """Create a `UNet2DConditionModel`, which predicts the noise in latents.

    Args:
        channels, layers, groups: see `autoencoder`.
        attention: for each level, whether it has self-attention and cross-attention to the text.
        latents: latent channels.
        context: size of the text embeddings.
        head: channels per attention head.

    Raises:
        ValueError: see `autoencoder`.
    """
    from diffusers import UNet2DConditionModel

    _check(channels, groups)
    down = tuple("CrossAttnDownBlock2D" if text else "DownBlock2D" for text in attention)
    up = tuple("CrossAttnUpBlock2D" if text else "UpBlock2D" for text in reversed(attention))
    return UNet2DConditionModel(
        in_channels=latents,
        out_channels=latents,
        down_block_types=down,
        up_block_types=up,
        block_out_channels=channels,
        layers_per_block=layers,
        cross_attention_dim=context,
        # Despite its name, diffusers reads this as the number of heads per level.
        attention_head_dim=tuple(max(1, width // head) for width in channels),
        norm_num_groups=groups,
        use_linear_projection=True,
    )


def _check(channels: tuple[int, ...], groups: int) -> None:
    wrong = [width for width in channels if width % groups]
    if wrong:
        raise ValueError(
            f"{groups} normalisation groups do not divide {wrong[0]} channels: give channels that are multiples of {groups}."
        )


AfterLevel = Callable[[Tensor, int], Tensor]
"""A callback that refines the features (N, C, H, W) of a decoder level.

It also gets the level's index, finest first.
"""

AfterBlock = Callable[[Tensor, int, int], Tensor]
"""A callback that refines the features of a residual block.

It also gets the index of the level, and of the block within it.
"""


def identity(features: Tensor, *position: int) -> Tensor:
    """A callback that changes nothing."""
    return features


Run = Callable[..., Any]
"""A function that calls a block with its arguments.

It is `plainly`, `recomputing` or a `models.diffusion.tiling.InTiles`.
"""


def plainly(block: Callable[..., Any], *arguments: Any) -> Any:
    """Call a block."""
    return block(*arguments)


def recomputing(block: Callable[..., Any], *arguments: Any) -> Any:
    """Call a block, and compute its activations again in the backward pass instead of keeping them."""
    return (
        checkpoint(block, *arguments, use_reentrant=False)
        if torch.is_grad_enabled()
        else block(*arguments)
    )


def encode(encoder: Encoder, frames: Tensor, run: Run = plainly) -> tuple[Tensor, list[Tensor]]:
    """Run the encoder of an `AutoencoderKL` on frames (N, 3, H, W) in [-1, 1].

    Returns:
        The output of the encoder; and the features of its levels, finest first, before
        downsampling.
    """
    x, features = run(encoder.conv_in, frames), []
    for block in encoder.down_blocks:
        for layer in block.resnets:
            x = run(layer, x, None)
        features.append(x)
        x = _apply(block.downsamplers, x, run)
    x = encoder.mid_block(
        x.to(frames.device)
    )  # its attention sees the whole frame, whose features are small here
    return encoder.conv_out(encoder.conv_act(encoder.conv_norm_out(x))), features


def decode(
    decoder: Decoder,
    latents: Tensor,
    after_block: AfterBlock,
    after_level: AfterLevel,
    run: Run = plainly,
) -> Tensor:
    """Run the decoder of an `AutoencoderKL` on latents, to (N, 3, H, W).

    Args:
        after_block: refines the output of every residual block.
        after_level: refines the output of every level, before upsampling.
    """
    x = decoder.mid_block(decoder.conv_in(latents))
    for level, block in zip(
        reversed(range(len(decoder.up_blocks))), decoder.up_blocks, strict=True
    ):
        for index, layer in enumerate(block.resnets):
            x = after_block(run(layer, x, None), level, index)
        x = _apply(block.upsamplers, after_level(x, level), run)
    return run(nn.Sequential(decoder.conv_norm_out, decoder.conv_act, decoder.conv_out), x).to(
        latents.device
    )


def predict_noise(
    unet: UNet2DConditionModel,
    noisy: Tensor,
    times: Tensor,
    context: Tensor,
    control: Sequence[Tensor],
    after_level: AfterLevel,
    run: Run = plainly,
) -> Tensor:
    """Run a `UNet2DConditionModel` with additional control features and refinement.

    Args:
        noisy: latents (N, C, h, w), with sides that the levels can halve.
        times: time steps, (N,).
        context: text embeddings, (N, tokens, size).
        control: features that are added to the skip connections: one tensor per level, finest
            first, and last one for the middle block.
        after_level: refines the output of every decoder level, before upsampling.
    """
    embedding = unet.time_embedding(unet.time_proj(times).to(noisy.dtype))
    x = unet.conv_in(noisy)
    skips = [x]
    for block, added in zip(unet.down_blocks, control, strict=False):
        text = (
            {"encoder_hidden_states": context}
            if getattr(block, "has_cross_attention", False)
            else {}
        )
        x, states = block(hidden_states=x, temb=embedding, **text)
        blocks = len(block.resnets)
        skips += [state + added for state in states[:blocks]] + list(states[blocks:])
    x = unet.mid_block(x, embedding, encoder_hidden_states=context) + control[-1]
    for level, block in zip(reversed(range(len(unet.up_blocks))), unet.up_blocks, strict=True):
        attentions: Any = (
            block.attentions
            if getattr(block, "has_cross_attention", False)
            else [None] * len(block.resnets)
        )
        for layer, attention in zip(block.resnets, attentions, strict=True):
            x = run(layer, torch.cat([x, skips.pop()], dim=1), embedding)
            if attention is not None:
                x = run(partial(attention, return_dict=False), x, context)[0]
        x = _apply(block.upsamplers, run(after_level, x, level))
    return unet.conv_out(unet.conv_act(unet.conv_norm_out(x)))


def _apply(layers: nn.ModuleList | None, x: Tensor, run: Run = plainly) -> Tensor:
    for layer in layers or ():
        x = run(layer, x)
    return x

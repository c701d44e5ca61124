"""The autoencoder of Stable Video Diffusion (Blattmann et al., arXiv:2311.15127), whose decoder sees several frames at once.

Large frames pass its levels in tiles. The attention between encoder and decoder sees the whole frame: its features are small.
"""

from __future__ import annotations

from typing import Any

from torch import Tensor

from models.parts.tiling import tiled

GROUP = 3
"""Frames that STAR decodes together."""

MARGIN = 4
"""Latents that a tile reads beyond its edges."""


class TemporalAutoencoder:
    """Encodes and decodes clips.

    Args:
        vae: diffusers' `AutoencoderKLTemporalDecoder`.
        tile: the largest side of a tile without its margins, in pixels of the frames; None for whole frames.
    """

    def __init__(self, vae: Any, tile: int | None) -> None:
        self._vae, self._tile = vae, tile
        self.reduction: int = 2 ** (len(vae.config.block_out_channels) - 1)

    def encode(self, frames: Tensor) -> tuple[Tensor, Tensor]:
        """Frames (N, 3, H, W), RGB in [0, 1], to the mean and standard deviation of their scaled latents, (N, C, h, w), float32."""
        vae, encoder = self._vae, self._vae.encoder

        def levels(x: Tensor) -> Tensor:
            x = encoder.conv_in(2 * x - 1)
            for block in encoder.down_blocks:
                x = block(x)
            return x

        x = tiled(levels, [frames], self._cells(frames), MARGIN, self.reduction)
        x = encoder.conv_out(encoder.conv_act(encoder.conv_norm_out(encoder.mid_block(x))))
        mean, log_variance = vae.quant_conv(x).float().chunk(2, dim=1)
        return vae.config.scaling_factor * mean, vae.config.scaling_factor * (log_variance.clamp(-30, 20) / 2).exp()

    def decode(self, latents: Tensor) -> Tensor:
        """Scaled latents (N, T, C, h, w) of frames that are decoded together, to (N, T, 3, H, W) RGB, float32, not clamped."""
        decoder, clips = self._vae.decoder, latents.shape[:2]
        stills = latents.new_zeros(clips)  # no frame is a still image

        def levels(x: Tensor) -> Tensor:
            for block in decoder.up_blocks:
                x = block(x, image_only_indicator=stills)
            x = decoder.conv_out(decoder.conv_act(decoder.conv_norm_out(x)))
            return decoder.time_conv_out(x.unflatten(0, clips).transpose(1, 2)).transpose(1, 2)

        x = decoder.conv_in(latents.flatten(0, 1) / self._vae.config.scaling_factor)
        x = decoder.mid_block(x, image_only_indicator=stills)
        return (tiled(levels, [x], self._cells(x), MARGIN).float() + 1) / 2

    def _cells(self, x: Tensor) -> int:
        """The side of a tile in latents."""
        return max(x.shape[-2:]) if self._tile is None else max(1, self._tile // self.reduction)

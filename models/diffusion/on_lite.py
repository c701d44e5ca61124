"""Latent diffusion that adds texture to the frames of Lite, small enough to train on a CPU.

An autoencoder that keeps fine detail takes longer to train than all the rest. Here the latents are
a linear transform instead: the luma's fine detail, with squares of 4x4 pixels packed into channels.
Colour and coarse structure bypass them.
"""

from __future__ import annotations

import torch
from torch import Tensor
from torch.nn import functional as F

from models.backbones.lite import FINE, GAIN, LiteNetwork, SteadyPropagation, pack, unpack
from models.common.blocks import to_luma
from models.common.box import box_filter
from models.common.registry import check_positive
from models.common.resize import imresize
from models.diffusion import chunks

CHUNK, OVERLAP = 12, 1
"""Frames that are sampled together, and frames dropped from each side where two chunks meet."""


class DiffusionOnLite(LiteNetwork):
    """×4 super-resolution: Lite cleans and upscales a clip, and its latents condition a sampler.

    A subclass defines `refine` and `denoise`.

    Args:
        channels, blocks, flow: see `LiteNetwork`.
        steps: sampling steps.
        seed: of the noise.

    Attributes:
        shrink: the factor by which frames are downscaled before they are packed.

    Raises:
        ValueError: an option has an invalid value.
    """

    propagation = SteadyPropagation
    needs_truth = True
    skips = False
    adjustable: tuple[str, ...] = ("steps", "seed")
    shrink = 1

    def __init__(self, channels: int, blocks: int, flow: str, steps: int, seed: int) -> None:
        super().__init__(channels, blocks, flow)
        check_positive(self.name, steps=steps, seed=seed)
        self.steps, self.seed = steps, seed

    def refine(self, condition: Tensor, flow: Tensor) -> Tensor:
        """Sample latents for a condition, (N, T, C, h, w) both. `flow` is the prior of that name."""
        raise NotImplementedError

    def denoise(self, latents: Tensor, condition: Tensor) -> tuple[Tensor, dict[str, Tensor]]:
        """Add noise of a random level to the true latents; return their estimate and the losses."""
        raise NotImplementedError

    def forward(self, clip: Tensor, *, flow: Tensor | None = None) -> Tensor:  # type: ignore[override]
        """(N, T, 3, h, w) RGB in [0, 1] to (N, T, 3, 4h, 4w), not clamped."""
        to_next, to_previous = self.flows(clip, flow)
        cleaned = self.clean(clip, to_next, to_previous)
        still = torch.zeros_like(clip[:, :1, :2])
        flow = torch.cat([torch.cat([to_next, still], 1), torch.cat([still, to_previous], 1)], 2)
        restored = []
        for part, keep in chunks.chunks(clip.shape[1], CHUNK, OVERLAP):
            condition = self.condition(cleaned[:, part])
            change = self.refine(condition, flow[:, part]) - condition
            restored.append(self.decode(change[:, keep], cleaned[:, part][:, keep]))
        return torch.cat(restored, dim=1)

    def learn(  # type: ignore[override]
        self, clip: Tensor, *, truth: Tensor, flow: Tensor | None = None
    ) -> dict[str, Tensor]:
        """See `Network`. Returns the losses of `denoise`, and `restored`, its decoded estimate."""
        cleaned = self.clean(clip, *self.flows(clip, flow))
        condition = self.condition(cleaned)
        latents = (condition + self.encode(truth - cleaned)).detach()
        estimate, losses = self.denoise(latents, condition)
        return {"restored": self.decode(estimate - condition, cleaned), **losses}

    def clean(self, clip: Tensor, to_next: Tensor, to_previous: Tensor) -> Tensor:
        """Lite's restoration of a clip, from the results of `flows`."""
        inputs = self.propagate(clip, to_next, to_previous, range(clip.shape[1]))
        return self.upsample_frames(self.upsample, inputs, batched=True)

    def encode(self, clip: Tensor) -> Tensor:
        """Pack the luma of (N, T, 3, H, W) into (N, T, 16, h, w), padded to even sides."""
        luma = to_luma(clip.flatten(0, 1), GAIN)
        right, below = (-side % (2 * FINE * self.shrink) for side in luma.shape[:-3:-1])
        luma = F.pad(luma, (0, right, 0, below), mode="replicate")
        return pack(F.avg_pool2d(luma, self.shrink)).unflatten(0, clip.shape[:2])

    def condition(self, cleaned: Tensor) -> Tensor:
        """The latents of cleaned frames: those of `encode`, less the coarse structure."""
        packed = self.encode(cleaned).flatten(0, 1)
        coarse = F.interpolate(packed.mean(1, keepdim=True), scale_factor=FINE, mode="bilinear")
        return (packed - pack(coarse)).unflatten(0, cleaned.shape[:2])

    def decode(self, change: Tensor, cleaned: Tensor) -> Tensor:
        """Apply a change of their latents to cleaned frames (N, T, 3, H, W)."""
        # A channel that is constant over an area would be a grid in the frame.
        change = change.flatten(0, 1)
        luma = unpack(change - box_filter(change, 5)).to(cleaned.dtype)
        if self.shrink > 1:
            luma = imresize(luma, self.shrink)
        luma = luma[..., : cleaned.shape[-2], : cleaned.shape[-1]]
        return torch.add(cleaned, luma.unflatten(0, cleaned.shape[:2]), alpha=1 / GAIN)

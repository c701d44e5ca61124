"""SDATC with Lite as its distortion control module, for compressed video, with trained weights.

Source: "Spatial Degradation-Aware and Temporal Consistent Diffusion Model for Compressed Video
Super-Resolution", arXiv:2502.07381.

There is no pretrained diffusion model, text or AdaIN. A frozen Lite restores the clip, and the
latents are its luma detail. Two sampling steps predict a residual, trained with the loss `texture`.
It has prompts, STAM and motion guidance, with a skip connection for CFW.
"""

from __future__ import annotations

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from models.backbones.lite import PHASES
from models.common.blocks import concatenate, residual_blocks
from models.common.registry import check_booleans, check_positive, register
from models.common.resize import imresize
from models.common.weights import shipped
from models.common.zero_init import zero_init
from models.diffusion import noise
from models.diffusion.control import timestep_embedding
from models.diffusion.on_lite import DiffusionOnLite
from models.diffusion.sdatc.prompts import CompressionPrompts
from models.diffusion.sdatc.refining import SpatioTemporalAttention
from models.diffusion.sdatc.sampler import GuidedSampler

WEIGHTS = shipped(
    "sdatc_lite",
    "2cb866bbdb77712646b01760805c7ed76ee6bfbb01eb9ad7bee9a62b71916223",
    "sharp/crf25_x4",
    "docs/systems.md",
)


class Denoiser(nn.Module):
    """A U-Net of two levels, with compression-aware prompts at the coarser one."""

    def __init__(self, width: int) -> None:
        super().__init__()
        self.time = zero_init(nn.Conv2d(PHASES, width, 1))
        self.first = nn.Conv2d(2 * PHASES, width, 3, padding=1)
        self.down, self.up = residual_blocks(width, 1), residual_blocks(width, 2)
        self.coarse = nn.Sequential(
            nn.Conv2d(width, width, 2, stride=2),
            residual_blocks(width, 1),
            CompressionPrompts(width),
            nn.Upsample(scale_factor=2),
        )
        self.last = zero_init(nn.Conv2d(width, PHASES, 3, padding=1))

    def forward(self, noisy: Tensor, condition: Tensor, times: Tensor) -> Tensor:
        """Latents and condition (N, 16, h, w) with even sides, and time steps (N,), to a residual."""
        time = self.time(timestep_embedding(times, PHASES).to(noisy.dtype)[..., None, None])
        x = self.down(self.first(4 * concatenate(noisy, condition)) + time)
        return self.last(self.up(x + self.coarse(x))) / 4


class Decoder(nn.Module):
    """Corrects sampled latents by the condition and by neighbouring frames (STAM)."""

    def __init__(self, width: int = 20) -> None:
        super().__init__()
        self.first = nn.Conv2d(2 * PHASES, width, 2, stride=2)
        self.stam = SpatioTemporalAttention(width)
        self.last = zero_init(nn.Conv2d(width, 4 * PHASES, 1))

    def forward(self, latents: Tensor, condition: Tensor) -> Tensor:
        """Keeps the shape (N, T, 16, h, w), whose sides are even."""
        x = self.first(concatenate((latents - condition).flatten(0, 1), condition.flatten(0, 1)))
        x = F.pixel_shuffle(self.last(self.stam(x, latents.shape[1])), 2)
        return latents + x.unflatten(0, latents.shape[:2])


@register("sdatc_lite")
class SDATCLite(GuidedSampler, DiffusionOnLite):
    """×4 super-resolution of compressed clips. Lite's flow also guides the sampling.

    Args:
        channels, blocks, flow, steps, seed: see `DiffusionOnLite`.
        width: channels of the denoiser.
        guidance: strength of the guidance by the motion error; 0 disables it.
        dcm: whether Lite runs. Otherwise bicubic upscaling is the condition, as a control.

    Raises:
        ValueError: an option has an invalid value.
    """

    sigma: Tensor
    predicts = "residual"
    trailing = True
    adjustable = ("steps", "guidance", "seed")

    def __init__(
        self,
        channels: int = 48,
        blocks: int = 2,
        flow: str = "dis",
        width: int = 48,
        steps: int = 2,
        guidance: float = 0.1,
        dcm: bool = True,
        seed: int = 1,
    ) -> None:
        super().__init__(channels, blocks, flow, steps, seed)
        check_positive(self.name, width=width)
        check_booleans(self.name, dcm=dcm)
        self.guidance, self.dcm = guidance, dcm
        self.schedule = noise.scaled_linear()
        # A copy on the device, so that sampling does not wait for the host.
        self.register_buffer("sigma", torch.tensor(self.schedule.sigma.tolist()), persistent=False)
        self.denoiser = Denoiser(width)
        self.decoder = Decoder()

    def clean(self, clip: Tensor, to_next: Tensor, to_previous: Tensor) -> Tensor:
        if self.dcm:
            return super().clean(clip, to_next, to_previous)
        return imresize(clip.flatten(0, 1), 4).unflatten(0, clip.shape[:2])

    def predict(self, noisy: Tensor, condition: Tensor, times: Tensor) -> Tensor:
        sigma = self.sigma[times].view(-1, 1, 1, 1)
        alpha = (1 - sigma**2).sqrt()
        estimate = noise.linear_residual(noisy, condition, alpha, sigma)
        return self.denoiser(estimate, condition, times)

    def refine(self, condition: Tensor, flow: Tensor) -> Tensor:
        return self.decoder(self.sample(condition, flow), condition)

    def denoise(self, latents: Tensor, condition: Tensor) -> tuple[Tensor, dict[str, Tensor]]:
        times = torch.randint(noise.LEVELS, (len(latents),), device=latents.device)
        alpha, sigma = self.schedule.at(times, latents)
        noisy = alpha * latents + sigma * torch.randn_like(latents)
        times = times.repeat_interleave(latents.shape[1])
        residual = self.predict(noisy.flatten(0, 1), condition.flatten(0, 1), times)
        estimate = condition + residual.unflatten(0, latents.shape[:2])
        return self.decoder(estimate, condition), {"residual": F.mse_loss(estimate, latents)}

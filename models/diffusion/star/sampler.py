"""Training step and sampling of STAR (arXiv:2501.02976) without text, for its small networks."""

from __future__ import annotations

import torch
from torch import Tensor
from torch.nn import functional as F

from models.diffusion import noise
from models.diffusion.star.frequency import dynamic_frequency
from models.diffusion.star.video_unet import ControlledVideoUNet


class HintedSampler:
    """Mixin of a network with a `denoiser`. The other attributes are as in `STARMini`."""

    denoiser: ControlledVideoUNet
    schedule: noise.Schedule
    text: Tensor
    predicts: str
    frequency: str
    steps: int
    first: int
    seed: int
    trailing = False
    aided = False

    def denoise(self, latents: Tensor, condition: Tensor) -> tuple[Tensor, dict[str, Tensor]]:
        """Add noise of a random level to the true latents (N, T, C, h, w), and remove it.

        Returns:
            The estimate of the latents, and the losses of `STARMini.learn`.
        """
        times = torch.randint(noise.LEVELS, (len(latents),), device=latents.device)
        added = torch.randn_like(latents)
        alpha, sigma = self.schedule.at(times, latents)
        noisy = alpha * latents + sigma * added
        predicted = self._predict(noisy, condition, times)
        target = (
            alpha * added - sigma * latents if self.predicts == "velocity" else latents - condition
        )
        losses = {self.predicts: F.mse_loss(predicted, target)}
        estimate = self._clean(noisy, condition, predicted, alpha, sigma)
        if self.frequency != "none":
            level = times / (noise.LEVELS - 1)
            frequency = dynamic_frequency(
                self.compared(estimate), self.compared(latents), level, self.frequency
            )
            losses["frequency"] = ((1 - level) * frequency).mean()
        return estimate, losses

    def compared(self, latents: Tensor) -> Tensor:
        """The clip whose spectrum the frequency loss takes."""
        return latents

    def sample(self, hint: Tensor) -> Tensor:
        """Sample latents (N, T, C, h, w), conditioned on those of the LR clip."""
        generator = torch.Generator().manual_seed(self.seed)
        shape = (
            1,
            *hint.shape[1:],
        )  # the same noise for all clips, so that the result does not depend on the batch
        alpha, sigma = (
            float(self.schedule.alpha[self.first]),
            float(self.schedule.sigma[self.first]),
        )
        latents = alpha * hint + sigma * noise.draw(shape, hint, generator)
        second_order = noise.SecondOrder(self.schedule)
        for time, following in noise.steps(self.steps, self.first, self.trailing):
            alpha, sigma = float(self.schedule.alpha[time]), float(self.schedule.sigma[time])
            times = torch.full((len(hint),), time, device=hint.device)
            clean = self._clean(latents, hint, self._predict(latents, hint, times), alpha, sigma)
            mean, variance = noise.posterior(
                self.schedule, time, following, latents, second_order(time, following, clean)
            )
            latents = mean
            if following is not None:
                latents = latents + variance**0.5 * noise.draw(shape, hint, generator)
        return latents

    def _predict(self, noisy: Tensor, hint: Tensor, times: Tensor) -> Tensor:
        """The denoiser's output for noisy latents and their hint, at the time steps (N,)."""
        if self.aided:
            noisy = hint + noise.linear_residual(noisy, hint, *self.schedule.at(times, noisy))
        return self.denoiser.predict(noisy, hint, times, self.text.expand(len(noisy), -1, -1))

    def _clean(
        self,
        noisy: Tensor,
        hint: Tensor,
        predicted: Tensor,
        alpha: Tensor | float,
        sigma: Tensor | float,
    ) -> Tensor:
        """The clean latents according to the output of the denoiser."""
        return (
            alpha * noisy - sigma * predicted if self.predicts == "velocity" else hint + predicted
        )

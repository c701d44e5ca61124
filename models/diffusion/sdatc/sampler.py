"""Sampling of SDATC (arXiv:2502.07381): ancestral steps from pure noise, guided by motion."""

from __future__ import annotations

import torch
from torch import Tensor

from models.common.repeats import alike
from models.diffusion import noise
from models.diffusion.sdatc.motion import MotionError, resize_flow


class GuidedSampler:
    """Mixin of a network that defines `predict`. The attributes are the options of `SDATC`."""

    schedule: noise.Schedule
    predicts: str
    steps: int
    guidance: float
    seed: int
    trailing = False

    def predict(self, noisy: Tensor, condition: Tensor, times: Tensor) -> Tensor:
        """The denoiser's output for latents and their condition, (N, C, h, w), at time steps (N,)."""
        raise NotImplementedError

    def sample(self, condition: Tensor, flow: Tensor) -> Tensor:
        """Sample latents (N, T, C, h, w) for a condition of the same shape.

        Flow in LR pixels guides the sampling (Eq. 13).
        """
        _, frames, *shape = condition.shape
        # All clips of a batch get the same noise, so that the result does not depend on the batch.
        draws = noise.draws(self.steps, (1, frames, *shape), condition, self.seed)
        latents = next(draws).expand_as(condition)
        motion_error = (
            MotionError(resize_flow(flow, (shape[-2], shape[-1])))
            if self.guidance and frames > 1
            else None
        )
        for time, following in alike(noise.steps(self.steps, trailing=self.trailing)):
            flat = latents.flatten(0, 1)
            times = torch.full((len(flat),), time, device=flat.device)
            predicted = self.predict(flat, condition.flatten(0, 1), times).unflatten(
                0, condition.shape[:2]
            )
            alpha, sigma = float(self.schedule.alpha[time]), float(self.schedule.sigma[time])
            if self.predicts == "residual":
                clean = condition + predicted
            else:
                clean = (
                    (latents - sigma * predicted) / alpha
                    if self.predicts == "noise"
                    else alpha * latents - sigma * predicted
                )
            mean, variance = noise.posterior(self.schedule, time, following, latents, clean)
            latents = mean
            if following is not None:
                latents = latents + variance**0.5 * next(draws)
            if motion_error is not None and variance:
                latents = latents - self.guidance * variance * motion_error.gradient(latents)
        return latents

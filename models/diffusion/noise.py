"""Noise schedules and sampling steps of diffusion models.

A noisy latent is `alpha * x + sigma * noise` with `alpha² + sigma² = 1`, the variance-preserving
process of Song et al., "Score-Based Generative Modeling through Stochastic Differential Equations",
ICLR 2021.
"""

from __future__ import annotations

import math
from collections.abc import Iterator
from dataclasses import dataclass

import torch
from torch import Tensor

from models.common.constants import cached

LEVELS = 1000
"""Number of time steps in training, in order of increasing noise."""

RESIDUAL = 0.1
"""The assumed standard deviation of the difference between the true latents and their condition."""

_KEPT_VALUES = 2**24


@dataclass(frozen=True, eq=False)
class Schedule:
    """The noise level `sigma` and the remaining signal level `alpha` at every time step.

    Both are (LEVELS,) float64, and `sigma` increases.
    """

    sigma: Tensor

    @property
    def alpha(self) -> Tensor:
        return (1 - self.sigma.square()).sqrt()

    def at(self, times: Tensor, like: Tensor) -> tuple[Tensor, Tensor]:
        """Return `alpha` and `sigma` at time steps (N,).

        They have the dtype and device of `like`, (N, …), and can be broadcast to it.
        """
        shape = (-1, *(1,) * (like.dim() - 1))
        # The times stay on their device, as they have no values while operations are counted.
        alpha, sigma = _levels(self, like.dtype, like.device)[:, times]
        return alpha.view(shape), sigma.view(shape)


@cached(8)
def _levels(schedule: Schedule, dtype: torch.dtype, device: torch.device) -> Tensor:
    """`alpha` and `sigma` as (2, LEVELS)."""
    return torch.stack([schedule.alpha, schedule.sigma]).to(device, dtype)


def scaled_linear(first: float = 0.00085, last: float = 0.012) -> Schedule:
    """Return the schedule of Stable Diffusion (Rombach et al., CVPR 2022).

    The square roots of the added variances increase linearly.
    """
    added = torch.linspace(
        first**0.5, last**0.5, LEVELS, dtype=torch.float64, device="cpu"
    ).square()
    return Schedule((1 - (1 - added).cumprod(0)).sqrt())


def shifted_cosine(bound: float = 15, least: float = 2, most: float = 4) -> Schedule:
    """The interpolated shifted cosine schedule of STAR (arXiv:2501.02976).

    The log signal-to-noise ratio falls from `bound` to `-bound` along a cosine. It is shifted for
    images `least` (no noise) to `most` (pure noise) times as large as 64 pixels (Hoogeboom et al.,
    "simple diffusion", ICML 2023, Sec. 3.1 and 3.2). Finally sigma is stretched to 1, so that the
    last time step has zero signal-to-noise ratio.
    """
    clean = torch.linspace(1, 0, LEVELS, dtype=torch.float64, device="cpu")
    steep, flat = math.atan(math.exp(bound / 2)), math.atan(math.exp(-bound / 2))
    ratio = -2 * torch.log(torch.tan(steep + clean * (flat - steep)))
    ratio = ratio - 2 * (clean * math.log(least) + (1 - clean) * math.log(most))
    sigma = torch.sigmoid(-ratio).sqrt()
    return Schedule(sigma[0] + (sigma - sigma[0]) * (1 - sigma[0]) / (sigma[-1] - sigma[0]))


def linear_residual(noisy: Tensor, condition: Tensor, alpha: Tensor, sigma: Tensor) -> Tensor:
    """The best linear estimate of the clean latents minus their condition, given noisy latents.

    A denoiser with this input need not learn to ignore strong noise (after c_skip of Karras et al.,
    NeurIPS 2022, Sec. 5).
    """
    return (noisy - alpha * condition) * alpha / (alpha**2 + (sigma / RESIDUAL) ** 2)


def steps(
    count: int, first: int = LEVELS - 1, trailing: bool = False
) -> Iterator[tuple[int, int | None]]:
    """The time steps of a sampling, evenly spaced from `first` to 0.

    Each comes with the next one, and the last with None.

    `trailing` steps end one interval before 0, a noise level that a short training hardly sees (Lin
    et al., "Common Diffusion Noise Schedules and Sample Steps are Flawed", WACV 2024).
    """
    times = (
        torch.linspace(
            first, first / count if trailing else 0, count, dtype=torch.float64, device="cpu"
        )
        .round()
        .int()
        .tolist()
    )
    return zip(times, [*times[1:], None], strict=True)


def posterior(
    schedule: Schedule, time: int, following: int | None, noisy: Tensor, clean: Tensor
) -> tuple[Tensor, float]:
    """Return the Gaussian posterior of a latent at the next time step.

    It is conditioned on the noisy latent and an estimate of the clean one.

    Ho et al., "Denoising Diffusion Probabilistic Models", NeurIPS 2020, Eq. 6 and 7. This is also
    the first-order step of SDE-DPM-Solver++ (Lu et al., arXiv:2211.01095).

    Args:
        schedule: the noise schedule.
        time, following: as returned by `steps`. If `following` is None, the next latent is the
            clean one.
        noisy, clean: latents of the same shape.

    Returns:
        Mean and variance.
    """
    alpha, sigma = float(schedule.alpha[time]), float(schedule.sigma[time])
    if following is None:
        return clean, 0.0
    after, left = float(schedule.alpha[following]), float(schedule.sigma[following])
    kept = alpha / after  # signal kept from the next time step to this one
    added = sigma**2 - (kept * left) ** 2
    mean = (kept * left**2 / sigma**2) * noisy + (after * added / sigma**2) * clean
    return mean, added * left**2 / sigma**2


def draw(shape: tuple[int, ...], like: Tensor, generator: torch.Generator) -> Tensor:
    """Draw standard normal noise with the dtype and device of `like`.

    It is drawn on the CPU, so that it is the same for every device.
    """
    if like.device.type == "meta":
        return like.new_empty(shape)
    return torch.randn(shape, generator=generator).to(like)


def draws(count: int, shape: tuple[int, ...], like: Tensor, seed: int) -> Iterator[Tensor]:
    """Yield `count` results of `draw` from a generator with this seed. Do not modify them.

    A training needs the same ones in every step, so they stay on a GPU if they are small.
    """
    if like.is_cpu or count * math.prod(shape) > _KEPT_VALUES:
        generator = torch.Generator().manual_seed(seed)
        return (draw(shape, like, generator) for _ in range(count))
    return iter(_kept_draws(count, shape, seed, like.dtype, like.device))


@cached(2)
def _kept_draws(
    count: int, shape: tuple[int, ...], seed: int, dtype: torch.dtype, device: torch.device
) -> list[Tensor]:
    like, generator = (
        torch.empty(0, dtype=dtype, device=device),
        torch.Generator().manual_seed(seed),
    )
    return [draw(shape, like, generator) for _ in range(count)]


class SecondOrder:
    """Second-order correction of the clean latent in DPM-Solver++(2M).

    It extrapolates from the estimates of the previous and the current step (Lu et al.,
    arXiv:2211.01095, Algorithm 2). Its result replaces the clean latent in `posterior`.
    """

    def __init__(self, schedule: Schedule) -> None:
        self._ratio = torch.log(schedule.alpha / schedule.sigma)
        self._before: tuple[float, Tensor] | None = None

    def __call__(self, time: int, following: int | None, clean: Tensor) -> Tensor:
        """The corrected clean latent for the step from `time` to `following`."""
        if following is None:
            return clean
        step = float(self._ratio[following] - self._ratio[time])
        before, self._before = self._before, (step, clean)
        if before is None:
            return clean
        ahead = step / (2 * before[0])
        return (1 + ahead) * clean - ahead * before[1]

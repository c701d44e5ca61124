"""Estimates the blur kernel of an LR clip from the clip alone, as an anisotropic Gaussian.

The power spectrum of natural images falls as a power of the frequency (Field, "Relations between
the Statistics of Natural Images and the Response Properties of Cortical Cells", JOSA A 1987).
Gaussian blur adds a quadratic term to its logarithm:

    log P(f) = c - a log |f| - 4 pi^2 f' S f

with the kernel's covariance S. This is linear in the unknowns c, a and S, which are fitted by least
squares.
"""

from __future__ import annotations

import math

import torch
from torch import Tensor

from models.common.blocks import to_luma
from pipelines.degradations import filtering
from pipelines.degradations.estimation import estimator, spectra
from pipelines.degradations.estimation.estimate import Estimate
from pipelines.support.colour import LUMA

BAND = (0.04, 0.4)
"""The range of frequencies to fit, in cycles per LR pixel.

Few frequencies lie below it, and aliasing dominates above it.
"""

ALIASING = 0.07
"""The variance by which aliasing makes a kernel look narrower, in squared LR pixels.

Measured with Gaussians of 1.6 to 3.5 HR pixels on four clips of the parallax corpus and two of
Vid4.
"""

SIDE = 21
SIGMAS = (0.2, 5.0)
"""The kernel's side and the range of its standard deviations, in HR pixels at a scale of 4."""

SHARP = 0.54
"""The standard deviation in LR pixels up to which blur is attributed to the scene itself.

It is the largest that 100 generated clips show under bicubic downscaling, whose median is 0.31
(`benchmarks/quality/adaptation.py`).
"""
DIAGNOSED_FRAMES = 8


def estimated(clip: Tensor, scale: int) -> dict[str, object]:
    """Estimate an LR clip's degradation, in the format of `pipelines.degradations.draw.draw`.

    Args:
        clip: (T, 3, h, w) RGB in [0, 1].
        scale: the factor by which the clip was downscaled.

    Returns:
        `scale` and `steps`, one anisotropic Gaussian with its `sigma_x` and `sigma_y` in HR pixels,
        `theta` and `kernel`.
    """
    variances, axes = torch.linalg.eigh(
        scale**2 * (covariance(clip) + ALIASING * torch.eye(2, dtype=torch.float64))
    )
    low, high = (sigma * scale / 4 for sigma in SIGMAS)
    sigma_y, sigma_x = (
        float(min(max(math.sqrt(max(variance, 0.0)), low), high)) for variance in variances.tolist()
    )
    theta = math.atan2(float(axes[1, 1]), float(axes[0, 1]))
    return _gaussian(sigma_x, sigma_y, theta, scale)


def diagnosed(clip: Tensor, scale: int) -> dict[str, object] | None:
    """Like `estimated`, by the trained estimator of `vsr diagnose`, which also knows its error.

    Returns:
        None unless the clip is probably blurred beyond `SHARP`. That includes clips with too little
        detail to tell.
    """
    found = _estimate(clip)
    if found is None or _widest(found) <= SHARP:
        return None
    *sigmas, theta = estimator.axes(found.mean[:3])
    sigma_x, sigma_y = (scale * min(sigma, SIGMAS[1] / 4) for sigma in sigmas)
    return _gaussian(sigma_x, sigma_y, theta, scale)


def blur(clip: Tensor) -> float:
    """The value that `diagnosed` compares with `SHARP`, for a clip (T, 3, h, w) in [0, 1]."""
    found = _estimate(clip)
    return 0.0 if found is None else _widest(found)


def _estimate(clip: Tensor) -> estimator.Found | None:
    frames = clip[:: -(-len(clip) // DIAGNOSED_FRAMES)]
    measured = spectra.spectra(to_luma(frames, 255)[:, 0].cpu().numpy())
    return None if measured is None else estimator.estimate(measured, None)


def _widest(found: estimator.Found) -> float:
    """The larger standard deviation of the blur in LR pixels; 0 if it is unknown."""
    sigma = estimator.blur(found)["sigma_x"]
    # Half way to the lower end of its interval: sharpening a soft scene does more harm than good.
    return math.sqrt(sigma.low * sigma.value) if isinstance(sigma, Estimate) else 0.0


def _gaussian(sigma_x: float, sigma_y: float, theta: float, scale: int) -> dict[str, object]:
    size = (SIDE - 1) * scale // 8 * 2 + 1
    weights = filtering.block_kernel(size, sigma_x, sigma_y, theta, scale)
    entry = {
        "op": "anisotropic",
        "size": size,
        "scale": scale,
        "sigma_x": sigma_x,
        "sigma_y": sigma_y,
        "theta": theta,
    }
    return {"scale": [scale, scale], "steps": [{**entry, "kernel": weights.tolist()}]}


def covariance(clip: Tensor) -> Tensor:
    """Fit the covariance of a clip's Gaussian blur kernel to the clip's power spectrum.

    `clip` is (T, 3, h, w) RGB in [0, 1]. The result is S of this module's formula: (2, 2) float64
    in squared LR pixels, x before y. It is zero for a clip without detail.
    """
    luma_weights = torch.tensor(LUMA, dtype=torch.float64).view(3, 1, 1)
    luma = 255 * (clip.double().cpu() * luma_weights).sum(-3)
    height, width = luma.shape[-2:]
    vertical = torch.hann_window(height, periodic=False, dtype=torch.float64)
    horizontal = torch.hann_window(width, periodic=False, dtype=torch.float64)
    window = vertical[:, None] * horizontal
    power = (
        torch.fft.fft2((luma - luma.mean((-2, -1), keepdim=True)) * window).abs().square().mean(0)
    )
    y = torch.fft.fftfreq(height, dtype=torch.float64)[:, None].expand(height, width)
    x = torch.fft.fftfreq(width, dtype=torch.float64).expand(height, width)
    radius = torch.hypot(x, y)
    rounding = window.square().sum() / 12  # power of the noise from 8-bit rounding
    usable = (radius > BAND[0]) & (radius < BAND[1]) & (power > 4 * rounding)
    if usable.sum() < 5:  # a clip without detail
        return torch.zeros(2, 2, dtype=torch.float64)
    x, y, radius = x[usable], y[usable], radius[usable]
    terms = [
        torch.ones_like(x),
        -radius.log(),
        *(-4 * math.pi**2 * part for part in (x * x, y * y, 2 * x * y)),
    ]
    _, _, xx, yy, xy = torch.linalg.lstsq(
        torch.stack(terms, 1), power[usable].log()[:, None]
    ).solution[:, 0]
    return torch.stack([torch.stack([xx, xy]), torch.stack([xy, yy])])

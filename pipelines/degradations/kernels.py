"""Blur kernels: (size, size) float64 tensors, indexed [y, x], that sum to 1.

`sigma_x` and `sigma_y` are the standard deviations along the axes of a kernel, in pixels. `theta`
rotates these axes from x (right) towards y (down), in radians. Kernels are sampled at the pixel
centres, as in published code, not integrated over the pixels. They are centred on the grid: on a
pixel if `size` is odd, on the corner between four pixels if it is even.
"""

from __future__ import annotations

import math
from typing import get_args

import torch
from torch import Tensor

from pipelines.params.degradations import Kernel
from pipelines.support.errors import VSRError, unknown


def gaussian_1d(size: int, sigma: float) -> Tensor:
    """Return a 1-D Gaussian kernel (size,), whose outer product is the isotropic kernel."""
    return _normalised_exp(-0.5 * (_offsets(size) / sigma) ** 2)


def gaussian(
    size: int,
    sigma_x: float,
    sigma_y: float,
    theta: float,
    centre: tuple[float, float] = (0.0, 0.0),
) -> Tensor:
    """Return the anisotropic Gaussian kernel `exp(-d / 2)`.

    `d` is the squared Mahalanobis distance from `centre`.

    The centre of mass is exactly `centre`: the kernel is symmetric about that point, because
    samples without a mirror image on the grid are zero. The covariance matches `sigma_x`, `sigma_y`
    and `theta` to 0.4 % of the larger variance if both sigmas are between 0.8 and size / 8. A
    larger sigma is truncated by the grid, which makes the kernel narrower than requested; a smaller
    one is undersampled.

    Args:
        size: side length of the kernel, pixels.
        sigma_x: standard deviation along the first axis, pixels.
        sigma_y: standard deviation along the second axis, pixels.
        theta: angle of the first axis, radians.
        centre: offset (dx, dy) from the middle of the grid in pixels, a multiple of 0.5.

    Raises:
        VSRError: a sigma is not above 0, or the centre is off the grid or not a multiple of half a
            pixel.
    """
    for offset in centre:
        if (2 * offset) % 1 or abs(offset) > (size - 1) / 2:
            raise VSRError(
                f"a kernel of {size}x{size} pixels cannot be centred {centre} pixels off its "
                "middle: use a larger kernel, or an offset within it that is a multiple of half a "
                "pixel."
            )
    dx, dy = centre
    # Keep only samples whose mirror image about the centre is on the grid, too.
    paired_x, paired_y = (
        (_offsets(size) - 2 * offset).abs() <= (size - 1) / 2 for offset in (dx, dy)
    )
    exponent = -0.5 * _distance(size, sigma_x, sigma_y, theta, centre)
    return _normalised_exp(exponent.masked_fill(~(paired_y[:, None] & paired_x), -math.inf))


def generalized_gaussian(
    size: int, sigma_x: float, sigma_y: float, theta: float, beta: float
) -> Tensor:
    """Return the generalised Gaussian kernel `exp(-d^beta / 2)`.

    It is a Gaussian for `beta` = 1, flatter above 1, more peaked below. `d` is the squared
    Mahalanobis distance, which `sigma_x` and `sigma_y` scale; they are standard deviations only for
    `beta` = 1.

    Source: Pascal et al., "Parameter Estimation for Multivariate Generalized Gaussian
    Distributions", 2013. As a blur kernel: Liu et al., "Estimating Generalized Gaussian Blur
    Kernels for Out-of-Focus Image Deblurring", 2020, and Real-ESRGAN, Wang et al. 2021, section
    3.1.

    Raises:
        VSRError: a sigma is not above 0.
    """
    return _normalised_exp(-0.5 * _distance(size, sigma_x, sigma_y, theta) ** beta)


def plateau(size: int, sigma_x: float, sigma_y: float, theta: float, beta: float) -> Tensor:
    """The plateau-shaped kernel `1 / (1 + d^beta)` of Real-ESRGAN, Wang et al. 2021, section 3.1.

    Raises:
        VSRError: a sigma is not above 0.
    """
    kernel = 1 / (1 + _distance(size, sigma_x, sigma_y, theta) ** beta)
    return kernel / kernel.sum()


def sinc(size: int, cutoff: float) -> Tensor:
    """Return the sinc kernel, an ideal circular low-pass filter that adds ringing.

    It is `cutoff J1(cutoff r) / (2 pi r)`, truncated to the grid.

    Source: Real-ESRGAN, Wang et al. 2021, section 3.3.

    Args:
        size: side length of the kernel, pixels.
        cutoff: cutoff frequency in radians per pixel; pi is the Nyquist frequency along an axis.
    """
    from scipy.special import j1  # its import takes longer than most degradations of a clip

    offsets = _offsets(size)
    radius = torch.hypot(offsets[:, None], offsets)
    middle = radius == 0
    radius = radius.masked_fill(middle, 1.0)
    # torch.special.bessel_j1 is accurate to only 4e-7.
    kernel = cutoff * torch.from_numpy(j1((cutoff * radius).numpy())) / (2 * math.pi * radius)
    kernel = kernel.masked_fill(middle, cutoff**2 / (4 * math.pi))
    return kernel / kernel.sum()


def make(
    kind: Kernel,
    size: int,
    sigma_x: float | None = None,
    sigma_y: float | None = None,
    theta: float | None = None,
    beta: float | None = None,
    cutoff: float | None = None,
) -> Tensor:
    """Build a blur kernel (size, size) of the named kind.

    Parameters that the kind does not use are ignored, e.g. `theta` of an isotropic one.

    Raises:
        VSRError: the kind is unknown, or a parameter that it needs is missing.
    """

    def required(name: str, value: float | None) -> float:
        if value is None:
            raise VSRError(f"a kernel of kind {kind} needs {name}: set it.")
        return value

    if kind not in get_args(Kernel):
        raise unknown("kind of kernel", kind, get_args(Kernel))
    if kind == "sinc":
        return sinc(size, required("cutoff", cutoff))
    sigma = required("sigma_x", sigma_x)
    anisotropic = kind.endswith("aniso")
    axes = (
        (sigma, required("sigma_y", sigma_y), required("theta", theta))
        if anisotropic
        else (sigma, sigma, 0.0)
    )
    if kind in ("iso", "aniso"):
        return gaussian(size, *axes)
    shape = plateau if kind.startswith("plateau") else generalized_gaussian
    return shape(size, *axes, required("beta", beta))


def _offsets(size: int) -> Tensor:
    """Distance of every sample from the middle of the grid along one axis, (size,)."""
    return torch.arange(size, dtype=torch.float64) - (size - 1) / 2


def _distance(
    size: int,
    sigma_x: float,
    sigma_y: float,
    theta: float,
    centre: tuple[float, float] = (0.0, 0.0),
) -> Tensor:
    """Squared Mahalanobis distance of every sample from `centre`, (size, size)."""
    if not (sigma_x > 0 and sigma_y > 0):
        raise VSRError(
            f"the sigmas of a blur kernel are {sigma_x:g} and {sigma_y:g}: both have to be above 0."
        )
    x, y = _offsets(size) - centre[0], _offsets(size)[:, None] - centre[1]
    along = math.cos(theta) * x + math.sin(theta) * y
    across = math.cos(theta) * y - math.sin(theta) * x
    return (along / sigma_x) ** 2 + (across / sigma_y) ** 2


def _normalised_exp(exponent: Tensor) -> Tensor:
    """Return `exp(exponent)`, scaled to sum to 1.

    Subtracting the maximum keeps very narrow kernels from underflowing to all zeros.
    """
    kernel = torch.exp(exponent - exponent.max())
    return kernel / kernel.sum()

"""Derives the priors of an interpolated or upscaled clip from those of the given frames.

The model that computed a prior does not see the new frames, so the results are approximations.
"""

from __future__ import annotations

import torch
from torch import Tensor
from torch.nn import functional as F

from models.common.interpolation import interleave

VECTORS = ("flow", "motion")
"""The priors whose channels are displacements in pixels, in pairs (right, down)."""


def at_double_rate(name: str, prior: Tensor) -> Tensor:
    """Adapt the prior with the keyword `name` to a clip whose frame rate was doubled.

    Args:
        prior: (N, T, C, h, w).

    Returns:
        (N, 2T - 1, C, h, w).
    """
    new = of_new_frames(name, prior[:, :-1], prior[:, 1:], 2)
    return interleave(of_given_frames(name, prior, 2), new)


def of_given_frames(name: str, prior: Tensor, factor: int) -> Tensor:
    """The prior of the given frames, once their frame rate is raised by `factor`."""
    return prior / factor if name in VECTORS else prior


def of_new_frames(name: str, before: Tensor, after: Tensor, factor: int) -> Tensor:
    """The prior of each new frame between two given ones, if the frame rate is raised by `factor`.

    Motion is taken to be uniform between two given frames, so displacements are divided by
    `factor`. Of any other prior, a new frame gets that of the frame before it. Masks cannot be
    blended, because a channel does not hold the same object in two frames.

    Args:
        name: the prior's keyword.
        before, after: the prior of the two given frames, (..., C, h, w).
    """
    if name == "flow":
        to_next = (before[..., :2, :, :] - after[..., 2:, :, :]) / (2 * factor)
        return torch.cat([to_next, -to_next], dim=-3)
    if name == "motion":  # it points to the previous frame
        return after / factor
    return before


def upscaled(name: str, prior: Tensor, size: tuple[int, int]) -> Tensor:
    """The prior with the keyword `name`, (N, T, C, h, w), resized to (N, T, C, *size).

    Displacements are interpolated bilinearly, and grow with the frame. Other priors repeat their
    values, so that masks stay binary.
    """
    planes = prior.flatten(0, 1)
    if name not in VECTORS:
        return F.interpolate(planes, size, mode="nearest-exact").unflatten(0, prior.shape[:2])
    resized = F.interpolate(planes, size, mode="bilinear", align_corners=False)
    right = resized[:, 0::2] * (size[1] / prior.shape[-1])
    down = resized[:, 1::2] * (size[0] / prior.shape[-2])
    return torch.stack([right, down], dim=2).flatten(1, 2).unflatten(0, prior.shape[:2])

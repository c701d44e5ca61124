"""Repeats a geometric transform of images on planes with any number of channels and any size.

The transform is applied to an image of `coordinates`. Each pixel of the result then holds the place
that it came from.
"""

from __future__ import annotations

import torch
from torch import Tensor
from torch.nn import functional as F

_FITTED_POINTS = 4096
_AFFINE_TOLERANCE = 0.5
"""The mean distance in pixels from an affine map, up to which a transform counts as one."""


def coordinates(frames: int, height: int, width: int) -> Tensor:
    """Return images (frames, 3, height, width) of x and y in [0, 1], and of the constant 1.

    After a transform, the constant is 0 wherever the transform has filled in black.
    """
    y, x = torch.meshgrid(
        (torch.arange(height) + 0.5) / height, (torch.arange(width) + 0.5) / width, indexing="ij"
    )
    return torch.stack([x, y, torch.ones_like(x)]).expand(frames, -1, -1, -1)


def move(planes: Tensor, moved: Tensor) -> Tensor:
    """Apply to `planes` (T, C, h, w) the geometric transform that produced `moved`.

    `moved` (T, 3, H, W) is the result of applying that transform to `coordinates`. The returned
    planes are float32, and 0 where the transform has filled in black. Masks of the type bool are
    not interpolated.
    """
    pooled = F.adaptive_avg_pool2d(moved, (planes.shape[-2], planes.shape[-1]))
    covered = pooled[:, 2:]
    grid = 2 * pooled[:, :2] / covered.clamp_min(1e-6) - 1
    sampled = F.grid_sample(
        planes.float(),
        grid.permute(0, 2, 3, 1),
        mode="nearest" if planes.dtype == torch.bool else "bilinear",
        padding_mode="border",
        align_corners=False,
    )
    return sampled * (covered > 0.5)


def linear_part(moved: Tensor) -> Tensor | None:
    """Return the matrix (2, 2) by which a transform turns and scales vectors (x, y) in pixels.

    Args:
        moved: the transformed `coordinates`, (T, 3, H, W).

    Returns:
        None unless one affine map describes all frames.
    """
    frames, _, height, width = moved.shape
    in_pixels = torch.tensor([width, height, 1.0], dtype=torch.float64)
    covered = moved[:, 2] > 0.999
    step = max(1, int(covered.sum()) // _FITTED_POINTS) | 1  # an odd step visits all columns
    after = coordinates(frames, height, width).movedim(1, -1)[covered][::step] * in_pixels
    before = moved.movedim(1, -1)[covered][::step] * in_pixels
    if len(after) < 3:
        return torch.eye(2)  # nothing of the frames is left
    affine = torch.linalg.pinv(before) @ after[:, :2]
    if (before @ affine - after[:, :2]).norm(dim=1).mean() > _AFFINE_TOLERANCE:
        return None
    return affine[:2].T.float()

"""The least-squares step that aligns two images locally.

Source: Lucas and Kanade, "An Iterative Image Registration Technique with an Application to Stereo
Vision", IJCAI 1981.
"""

from __future__ import annotations

import torch
from torch import Tensor
from torch.nn import functional as F

from models.common.box import box_filter
from models.common.warp import flow_warp

WINDOW = 7
"""Side in pixels of the window that shares one displacement."""
DAMPING = 5e-5
"""Added to the squared gradients, so that flat regions keep their displacement."""


def lucas_kanade(current: Tensor, previous: Tensor, offsets: Tensor) -> Tensor:
    """The change of `offsets` (N, 2, H, W) that best warps `previous` to `current`.

    The images are (N, 1, H, W) in [0, 1]. The change is (right, down), two pixels at most.
    """
    warped = flow_warp(previous, offsets, "border")
    both = F.pad(current + warped, (1, 1, 1, 1), mode="replicate") / 4
    dx, dy = both[..., 1:-1, 2:] - both[..., 1:-1, :-2], both[..., 2:, 1:-1] - both[..., :-2, 1:-1]
    right, down = offsets.split(1, dim=1)
    target = current - warped + dx * right + dy * down
    terms = dx * dx + DAMPING, dx * dy, dy * dy + DAMPING
    sums = torch.cat([*terms, dx * target + DAMPING * right, dy * target + DAMPING * down], dim=1)
    xx, xy, yy, x, y = box_filter(sums, WINDOW).split(1, dim=1)
    solved = torch.cat([yy * x - xy * y, xx * y - xy * x], dim=1) / (xx * yy - xy * xy)
    return (solved - offsets).clamp(-2, 2)

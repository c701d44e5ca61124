"""Backward warping by optical flow."""

from __future__ import annotations

import torch
from torch import Tensor
from torch.nn import functional as F

from models.native import sampling


def flow_warp(x: Tensor, flow: Tensor, padding: str = "zeros") -> Tensor:
    """Backward warping with bilinear interpolation: `out(p) = x(p + flow(p))`.

    Args:
        x: (N, C, H, W).
        flow: (N, 2, H, W) in pixels, (right, down).
        padding: values outside of `x`: "zeros" or "border".

    Returns:
        (N, C, H, W), of the dtype of `x`.
    """
    height, width = flow.shape[-2:]
    # Along a side of one pixel, `grid_sample` ignores the flow.
    if sampling.fits(x, flow) and min(height, width) > 1:
        return sampling.sample(x, flow.flip(1), border=padding == "border")
    # Half precision cannot represent sub-pixel positions, so the grid has at least float32.
    exact = torch.promote_types(flow.dtype, torch.float32)
    columns = torch.arange(width, device=flow.device, dtype=exact)
    rows = torch.arange(height, device=flow.device, dtype=exact)[:, None]
    moved_x = 2 * (columns + flow[:, 0].to(exact)) / max(width - 1, 1) - 1
    moved_y = 2 * (rows + flow[:, 1].to(exact)) / max(height - 1, 1) - 1
    grid = torch.stack([moved_x, moved_y], dim=-1)
    if padding == "border" and x.is_mps:  # Apple's GPU lacks this mode (pytorch/pytorch#125098)
        grid, padding = grid.clamp(-1, 1), "zeros"
    return F.grid_sample(x.to(exact), grid, mode="bilinear", padding_mode=padding, align_corners=True).to(x.dtype)

"""Motion error of latents, which guides the sampling of SDATC."""

from __future__ import annotations

import torch
from torch import Tensor
from torch.nn import functional as F

from models.common.constants import numbers
from models.common.warp import flow_warp


def resize_flow(flow: Tensor, size: tuple[int, int]) -> Tensor:
    """Resize flow (N, T, 4, h, w) to another grid and scale it to the pixels of that grid."""
    height, width = flow.shape[-2:]
    if size == (height, width):
        return flow
    resized = F.interpolate(
        flow.flatten(0, 1), size=size, mode="bilinear", align_corners=False
    ).unflatten(0, flow.shape[:2])
    ratio = numbers([size[1] / width, size[0] / height], resized).repeat(2)
    return resized * ratio.view(4, 1, 1)


def consistency_mask(
    flow: Tensor, backward: Tensor, relative: float = 0.01, absolute: float = 0.5
) -> Tensor:
    """Return the mask (N, 1, H, W) of the forward-backward consistency check.

    It is 1 where following `flow` and then `backward` returns to the starting point, and 0
    elsewhere.

    Sundaram et al., "Dense Point Trajectories by GPU-Accelerated Large Displacement Optical Flow",
    ECCV 2010, Eq. 5.

    Args:
        flow: (N, 2, H, W) to another frame.
        backward: (N, 2, H, W) from that frame to this one.
        relative, absolute: tolerance for the squared distance, relative to the squared lengths of
            the flows and in pixels².
    """
    returned = flow_warp(backward, flow, padding="border")
    distance = (flow + returned).square().sum(1, keepdim=True)
    lengths = (flow.square() + returned.square()).sum(1, keepdim=True)
    return (distance <= relative * lengths + absolute).to(flow)


class MotionError:
    """The difference between the warped latents of neighbouring frames (SDATC, Eq. 12).

    It counts only where both are visible.

    Args:
        flow: (N, T, 4, h, w) in latent pixels: to the next frame, then to the previous one.
    """

    def __init__(self, flow: Tensor) -> None:
        # Restoration runs in inference mode, whose tensors cannot be used with autograd.
        with torch.inference_mode(False), torch.no_grad():
            flow = flow.detach().clone()
            self._forward, self._backward = (
                flow[:, :-1, :2].flatten(0, 1),
                flow[:, 1:, 2:].flatten(0, 1),
            )
            self._visible = (
                consistency_mask(self._forward, self._backward),
                consistency_mask(self._backward, self._forward),
            )

    def __call__(self, latents: Tensor) -> Tensor:
        """The sum of absolute differences for latents (N, T, C, h, w), a scalar."""
        first, second = latents[:, :-1].flatten(0, 1), latents[:, 1:].flatten(0, 1)
        forward = self._visible[0] * (flow_warp(second, self._forward, padding="border") - first)
        backward = self._visible[1] * (flow_warp(first, self._backward, padding="border") - second)
        return forward.abs().sum() + backward.abs().sum()

    def gradient(self, latents: Tensor) -> Tensor:
        """The gradient of the error with respect to the latents, detached."""
        with torch.inference_mode(False), torch.enable_grad():
            inputs = latents.detach().clone().requires_grad_()
            return torch.autograd.grad(self(inputs), inputs)[0]

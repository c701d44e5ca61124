"""Temporal interpolation of frames without learning."""

from __future__ import annotations

import torch
from torch import Tensor

from models.common.warp import flow_warp

TAPS = {"linear": (0.0, 0.5, 0.5, 0.0), "cubic": (-1 / 16, 9 / 16, 9 / 16, -1 / 16)}
"""Weights of the two previous and the two next frames in an interpolated one.

They are linear, or those of Keys' cubic convolution (see `models.common.resize`).
"""


def interpolate_frames(clip: Tensor, kind: str = "cubic") -> Tensor:
    """Double the frame rate of a clip, pixel by pixel. At both ends, frames are repeated.

    Args:
        clip: (N, T, ...).
        kind: "linear" or "cubic".

    Returns:
        (N, 2T - 1, ...). The given frames are unchanged.
    """
    padded = torch.cat([clip[:, :1], clip, clip[:, -1:]], dim=1)
    count = clip.shape[1] - 1
    terms = (
        weight * padded[:, start : start + count]
        for start, weight in enumerate(TAPS[kind])
        if weight
    )
    return interleave(clip, sum(terms, start=torch.zeros_like(clip[:, 1:])))


def interpolation_lookahead(reach: int) -> int:
    """Return the look-ahead in frames of a network that runs on a cubically interpolated clip.

    `reach` is the network's temporal reach in frames. The result counts the future frames that a
    frame, and the one interpolated after it, depend on.
    """
    return reach // 2 + 2


def interpolate_along_flow(clip: Tensor, flow: Tensor) -> Tensor:
    """Double the frame rate of a clip with motion compensation.

    A new frame is the mean of both neighbours, each warped half way, see `frames_between`.

    Args:
        clip: (N, T, 3, H, W).
        flow: (N, T, 4, H, W), the prior, see `models.common.priors.FLOW_CHANNELS`.

    Returns:
        (N, 2T - 1, 3, H, W).
    """
    forward, backward = flow[:, :-1, :2].flatten(0, 1), flow[:, 1:, 2:].flatten(0, 1)
    before, after = clip[:, :-1].flatten(0, 1), clip[:, 1:].flatten(0, 1)
    interpolated = frames_between(before, after, forward, backward, 1 / 2)
    return interleave(clip, interpolated.unflatten(0, (clip.shape[0], clip.shape[1] - 1)))


def frames_between(
    before: Tensor, after: Tensor, forward: Tensor, backward: Tensor, time: float
) -> Tensor:
    """Interpolate between pairs of frames, by warping both along the flow and blending them.

    The flow from a new frame to its neighbours is approximated by the neighbours' flows at the
    same pixel (Jiang et al., "Super SloMo", CVPR 2018, Eq. 4).

    Args:
        before, after: (N, 3, H, W).
        forward, backward: (N, 2, H, W), the flow from `before` to `after`, and back.
        time: the place of the new frames, from 0 at `before` to 1 at `after`.
    """
    rest = 1 - time
    to_before = time * time * backward - rest * time * forward
    to_after = rest * rest * forward - rest * time * backward
    from_before = flow_warp(before, to_before, "border")
    from_after = flow_warp(after, to_after, "border")
    return rest * from_before + time * from_after


def interleave(given: Tensor, interpolated: Tensor) -> Tensor:
    """Interleave (N, T, ...) and (N, T - 1, ...) to (N, 2T - 1, ...)."""
    pairs = torch.stack([given[:, :-1], interpolated], dim=2).flatten(1, 2)
    return torch.cat([pairs, given[:, -1:]], dim=1)

"""Pads priors together with their frames, in time and in space, so that they still describe them.

Some priors relate a frame to its neighbours, and are wrong beside any other frame. A clip with such
a prior is therefore padded by repeating its first or last frame. Nothing moves between two copies,
so the padded prior is exact, even if it has only one direction.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from itertools import pairwise

import torch
from torch import Tensor

from models.common.window import neighbours

TO_NEXT: Mapping[str, tuple[int, ...]] = {"flow": (0, 1), "occlusion": (0,)}
"""The channels of a prior that relate a frame to the next one, by its keyword."""

TO_PREVIOUS: Mapping[str, tuple[int, ...]] = {"flow": (2, 3), "occlusion": (1,), "motion": (0, 1)}
"""The channels of a prior that relate a frame to the previous one, by its keyword."""

VECTOR_CHANNELS: Mapping[str, tuple[tuple[int, int], ...]] = {
    "flow": ((0, 1), (2, 3)),
    "motion": ((0, 1),),
    "normals": ((0, 1),),
}
"""The pairs of channels of a prior that are vectors in the image, (right, down), by its keyword."""


def relate_frames(priors: Iterable[str]) -> bool:
    """Whether any of the priors with these keywords relates a frame to its neighbours."""
    return any(name in TO_PREVIOUS for name in priors)


def window_of(
    clip: Tensor, priors: Mapping[str, Tensor], centre: int, window: int
) -> tuple[Tensor, dict[str, Tensor]]:
    """Return the `window` frames of a clip (N, T, 3, h, w) around one, and their priors.

    Beyond an end of the clip, the window has the frames of `neighbours`. If a prior relates frames,
    it repeats the frame at that end instead.
    """
    frames, half = clip.shape[1], window // 2
    if relate_frames(priors):
        order = [min(max(t, 0), frames - 1) for t in range(centre - half, centre + half + 1)]
    else:
        order = neighbours(centre, window, frames)
    return _frames_at(clip, order), {
        name: repeated(name, prior, order) for name, prior in priors.items()
    }


def repeated(name: str, prior: Tensor, order: Sequence[int]) -> Tensor:
    """Return the prior (N, T, C, h, w) with the keyword `name` for the frames `order` of its clip.

    If the prior relates frames, each index must equal the one before it, or be one higher.
    """
    selected = _frames_at(prior, order)
    for place, (before, after) in enumerate(pairwise(order)):
        if before == after:
            for channel in TO_NEXT.get(name, ()):
                selected[:, place, channel] = 0
            for channel in TO_PREVIOUS.get(name, ()):
                selected[:, place + 1, channel] = 0
    return selected


def _frames_at(clip: Tensor, order: Sequence[int]) -> Tensor:
    """Return `clip[:, order]`, without the upload of an index."""
    return torch.stack([clip[:, t] for t in order], dim=1)


def with_reflected_vectors(name: str, padded: Tensor, height: int, width: int) -> Tensor:
    """Turn the vectors of a prior (..., C, H, W) where reflection has padded it from this size."""
    if name not in VECTOR_CHANNELS:
        return padded
    signs = torch.ones(padded.shape[-3:], dtype=padded.dtype, device=padded.device)
    for right, down in VECTOR_CHANNELS[name]:
        signs[right, :, width:] = -1
        signs[down, height:] = -1
    return padded * signs

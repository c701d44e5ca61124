"""Conversion between frames, (H, W, C) arrays of integer levels, and tensors (C, H, W)."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np
import torch
from torch import Tensor

_STRIP = 32
"""Rows that are converted at a time, so that they stay in the processor's cache."""


def rounded(levels: Tensor) -> Tensor:
    """Convert levels from 0 to 255 to uint8 as MATLAB does: rounded half up and clipped."""
    # The cast truncates, so adding 0.5 rounds.
    return levels if levels.dtype == torch.uint8 else levels.add(0.5).clamp_(0, 255).to(torch.uint8)


def quantise(levels: Tensor) -> np.ndarray:
    """Round a tensor (C, H, W) of levels from 0 to 255 to a uint8 frame (H, W, C)."""
    # Stacking is three times as fast as a copy by PyTorch.
    return np.stack([*rounded(levels).cpu().contiguous().numpy()], axis=-1)


def to_frame(image: Tensor, deep: bool = False) -> np.ndarray:
    """Convert a tensor (C, H, W) in [0, 1] to a frame (H, W, C), clipping values outside.

    The frame is uint8, or full-scale uint16 if `deep`.
    """
    if deep:
        exact = image.cpu().double()  # Apple's GPU has no float64
        levels = (exact * 65535).add_(0.5).floor_().clamp_(0, 65535).to(torch.int32)
        return levels.permute(1, 2, 0).contiguous().numpy().astype(np.uint16)
    if not image.is_cpu or image.dtype != torch.float32 or type(image) is not Tensor:
        return quantise(image * 255)
    planes = image.detach().numpy()
    frame = np.empty((*planes.shape[1:], len(planes)), np.uint8)
    for top in range(0, len(frame), _STRIP):
        strip = planes[:, top : top + _STRIP] * np.float32(255)
        strip += 0.5
        strip = strip.clip(0, 255, out=strip).astype(np.uint8)
        np.stack([*strip], axis=-1, out=frame[top : top + _STRIP])
    return frame


def to_planes(frames: np.ndarray) -> Tensor:
    """Convert an array (..., H, W, C) to a tensor (..., C, H, W) of the same dtype."""
    return torch.from_numpy(np.ascontiguousarray(np.moveaxis(frames, -1, -3)))


def to_tensor(frames: np.ndarray | Sequence[np.ndarray]) -> Tensor:
    """Convert frames (..., H, W, C), or a list of frames, to a float32 tensor (..., C, H, W).

    uint8 and uint16 values are scaled to [0, 1].
    """
    frames = np.asarray(frames)
    if frames.dtype == np.uint16:  # torch supports few operations on it
        return to_planes(frames.astype(np.float32)) / 65535
    planes = to_planes(frames)
    return planes.float() / 255 if frames.dtype == np.uint8 else planes.float()

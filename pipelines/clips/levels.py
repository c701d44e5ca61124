"""Conversion between frames, (H, W, C) arrays of integer levels, and tensors (C, H, W)."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np
import torch
from torch import Tensor


def rounded(levels: Tensor) -> Tensor:
    """Levels 0 to 255 as uint8, rounded half up and clipped, as MATLAB converts to uint8; the shape stays."""
    return (
        levels if levels.dtype == torch.uint8 else levels.add(0.5).clamp_(0, 255).to(torch.uint8)
    )  # which truncates


def quantise(levels: Tensor) -> np.ndarray:
    """Levels (C, H, W), 0 to 255, as an 8-bit frame (H, W, C)."""
    return np.stack(
        [*rounded(levels).cpu().contiguous().numpy()], axis=-1
    )  # three times as fast as a copy by PyTorch


def to_frame(image: Tensor, deep: bool = False) -> np.ndarray:
    """(C, H, W) in [0, 1], unclipped, as a frame (H, W, C): uint8, or uint16 of full scale if `deep`."""
    if deep:
        exact = image.cpu().double()  # Apple's GPU has no float64
        levels = (exact * 65535).add_(0.5).floor_().clamp_(0, 65535).to(torch.int32)
        return levels.permute(1, 2, 0).contiguous().numpy().astype(np.uint16)
    return quantise(image * 255)


def to_planes(frames: np.ndarray) -> Tensor:
    """(..., H, W, C) to (..., C, H, W); the type stays."""
    return torch.from_numpy(np.ascontiguousarray(np.moveaxis(frames, -1, -3)))


def to_tensor(frames: np.ndarray | Sequence[np.ndarray]) -> Tensor:
    """(..., H, W, C), or a list of T frames (H, W, C), to float32 (..., C, H, W). uint8 and uint16 are scaled to [0, 1]."""
    frames = np.asarray(frames)
    if frames.dtype == np.uint16:  # torch supports few operations on it
        return to_planes(frames.astype(np.float32)) / 65535
    planes = to_planes(frames)
    return planes.float() / 255 if frames.dtype == np.uint8 else planes.float()

"""PyTorch's resizing, without antialiasing, for real-world degradations."""

from __future__ import annotations

import torch
from torch import Tensor
from torch.nn import functional

from pipelines.support.errors import unknown

MODES = "area", "bilinear", "bicubic"


def interpolate(clip: Tensor, height: int, width: int, mode: str) -> Tensor:
    """Resize every frame as `torch.nn.functional.interpolate` does with `align_corners=False`.

    `area` averages all source pixels that an output pixel touches, with equal weights. `bilinear` and `bicubic` (a = -0.75) use
    the nearest 2x2 and 4x4 pixels at any scale, so downsampling aliases. Borders are replicated. Computed in float64; bicubic
    may overshoot [0, 255].

    Args:
        clip: (F, C, H, W).
        height, width: output size.
        mode: one of `MODES`.

    Returns:
        (F, C, height, width) of the clip's type.

    Raises:
        VSRError: the mode is unknown.
    """
    if mode not in MODES:
        raise unknown("mode of resizing", mode, MODES)
    corners = None if mode == "area" else False

    def resized(frame: Tensor) -> Tensor:
        return functional.interpolate(frame[None], (height, width), mode=mode, align_corners=corners)[0]

    # One contiguous frame at a time: batch size and memory layout decide how PyTorch splits the work, and so the last bits.
    return torch.stack([resized(frame.double().contiguous()).to(clip.dtype) for frame in clip])

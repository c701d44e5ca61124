"""Bicubic downsampling with antialiasing, as MATLAB's `imresize` does it.

`models/common/resize.py` has the kernel, its widening and the mirrored borders. For scales that are a power of two, the weights
are dyadic fractions: all sums are exact in float64, and even ties round as in exact arithmetic.
"""

from __future__ import annotations

import math

import torch
from torch import Tensor

from models.common.resize import resize_columns, resize_rows
from pipelines.support.errors import VSRError


def lr_size(size: tuple[int, int], scale: tuple[float, float]) -> tuple[int, int]:
    """The (height, width) of LR frames: `floor(HR / scale)`.

    Raises:
        VSRError: the result would have no pixels.
    """
    height, width = (_floor(side / factor) for side, factor in zip(size, scale, strict=True))
    return _checked((height, width), size, scale)


def reduced_size(size: tuple[int, int], scale: tuple[float, float]) -> tuple[int, int]:
    """The (height, width) after downsampling a frame of any size.

    A side that is `round(n * scale)` for some n, as every side of a cropped HR frame is, gives n; any other side gives
    `floor(side / scale)`.

    Raises:
        VSRError: see `lr_size`.
    """
    sides = []
    for side, factor in zip(size, scale, strict=True):
        near = round(side / factor)
        sides.append(near if abs(near * factor - side) <= 0.5 else _floor(side / factor))
    height, width = sides
    return _checked((height, width), size, scale)


def _floor(quotient: float) -> int:
    return math.floor(quotient + 1e-9)  # 3.3 / 1.1 is just below 3 in floating point


def _checked(found: tuple[int, int], size: tuple[int, int], scale: tuple[float, float]) -> tuple[int, int]:
    if min(found) < 1:
        raise VSRError(
            f"frames of {size[1]}x{size[0]} cannot be downscaled by {max(scale):g}: use a smaller scale or larger frames."
        )
    return found


def bicubic(clip: Tensor, scale: tuple[float, float]) -> Tensor:
    """Downsample a clip.

    Args:
        clip: (F, C, H, W) in 8-bit levels. Rows and columns beyond `round(LR * scale)` are ignored. Integer frames are computed
            in float64.
        scale: HR size / LR size as (height, width), each 1 or above.

    Returns:
        (F, C, h, w), with (h, w) as in `reduced_size`; neither rounded nor clipped.

    Raises:
        VSRError: the result would have no pixels.
    """
    frames, channels, rows, columns = clip.shape
    height, width = reduced_size((rows, columns), scale)
    rows, columns = min(rows, round(height * scale[0])), min(columns, round(width * scale[1]))
    dtype = clip.dtype if clip.is_floating_point() else torch.float64
    # Reduce rows first, with the channels last as in a store: the copy to planes is then smaller by the scale.
    lines = clip[..., :rows, :columns].permute(0, 2, 3, 1).reshape(frames, rows, columns * channels)
    # Take the scale from the two sizes, as `imresize` does. A nominal scale such as 3.5 would shift LR against HR by up to half a
    # pixel at the bottom and right edges.
    reduced = resize_rows(lines, height / rows, dtype, height)
    planes = reduced.view(frames, height, columns, channels).permute(0, 3, 1, 2).reshape(-1, columns)
    return resize_columns(planes, width / columns, width).view(frames, channels, height, width)

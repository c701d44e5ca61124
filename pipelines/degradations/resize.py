"""Bicubic downsampling with antialiasing, as MATLAB's `imresize` does it.

`models/common/resize.py` has the kernel, its widening and the mirrored borders. For scales that are
a power of two, the weights are dyadic fractions: all sums are exact in float64, and even ties round
as in exact arithmetic.
"""

from __future__ import annotations

import torch
from torch import Tensor

from models.common.resize import resize_columns, resize_rows
from pipelines.degradations.entries import reduced_size

EXACT_IN_FLOAT32 = (2, 4)
"""Scales whose weights are multiples of 1/4096, so that one pass over 8-bit levels needs 22 bits."""


def bicubic(clip: Tensor, scale: tuple[float, float]) -> Tensor:
    """Downscale a clip by antialiased bicubic interpolation, like MATLAB's `imresize`.

    Args:
        clip: (F, C, H, W) in 8-bit levels. Rows and columns beyond `round(LR * scale)` are ignored.
            Integer frames are computed in float64.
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
    # Reduce rows first, with the channels last as in a store: the copy to planes is then smaller by
    # the scale.
    lines = clip[..., :rows, :columns].permute(0, 2, 3, 1).reshape(frames, rows, columns * channels)
    # Take the scale from the two sizes, as `imresize` does. A nominal scale such as 3.5 would shift
    # LR against HR by up to half a pixel at the bottom and right edges.
    is_exact = clip.dtype == torch.uint8 and clip.is_cpu and rows / height in EXACT_IN_FLOAT32
    reduced = resize_rows(lines, height / rows, torch.float32 if is_exact else dtype, height)
    pixels = reduced.view(frames, height, columns, channels).permute(0, 3, 1, 2)
    planes = pixels.to(dtype, memory_format=torch.contiguous_format).reshape(-1, columns)
    return resize_columns(planes, width / columns, width).view(frames, channels, height, width)

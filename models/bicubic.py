"""Bicubic interpolation as a network without parameters: the baseline of every table."""

from __future__ import annotations

import math

from torch import Tensor

from models.common.registry import Network, register
from models.common.resize import imresize_to


@register("bicubic")
class Bicubic(Network):
    """MATLAB's `imresize(…, [rows columns], 'bicubic')`.

    Args:
        scale: output size over input size; `size` overrides it.

    Raises:
        ValueError: `scale` is not a positive number.
    """

    any_scale = True
    lookahead = 0

    def __init__(self, scale: float = 4) -> None:
        super().__init__()
        if (
            not isinstance(scale, (int, float))
            or isinstance(scale, bool)
            or not 0 < scale < math.inf
        ):
            raise ValueError(f"option 'scale' of bicubic is {scale!r}: give a positive number.")
        self.scale = scale

    def forward(self, clip: Tensor, size: tuple[int, int] | None = None) -> Tensor:
        """Resize every frame independently.

        Args:
            clip: (..., H, W) in [0, 1].
            size: output size (rows, columns). Defaults to `scale` times the size of the clip,
                rounded.

        Returns:
            (..., rows, columns), not clamped.

        Raises:
            ValueError: the output would have no pixels.
        """
        height, width = clip.shape[-2:]
        return imresize_to(clip, size or (round(self.scale * height), round(self.scale * width)))

"""JPEG compression by libjpeg: baseline, with 4:2:0 chroma."""

from __future__ import annotations

import io
import math
from collections.abc import Sequence
from typing import TYPE_CHECKING, Literal

from pydantic import model_validator

from pipelines.degradations.base import BaseStep
from pipelines.degradations.entries import ClipState, Entry, make_entry, per_frame
from pipelines.params.degradations import Drawn, high, low, middle

if TYPE_CHECKING:
    import numpy as np
    from numpy.random import Generator
    from torch import Tensor


# ITU-T T.81, tables K.1 and K.2; rows are vertical frequencies.
LUMINANCE = [
    [16, 11, 10, 16, 24, 40, 51, 61],
    [12, 12, 14, 19, 26, 58, 60, 55],
    [14, 13, 16, 24, 40, 57, 69, 56],
    [14, 17, 22, 29, 51, 87, 80, 62],
    [18, 22, 37, 56, 68, 109, 103, 77],
    [24, 35, 55, 64, 81, 104, 113, 92],
    [49, 64, 78, 87, 103, 121, 120, 101],
    [72, 92, 95, 98, 112, 100, 103, 99],
]
_CORNER = [[17, 18, 24, 47], [18, 21, 26, 66], [24, 26, 56, 99], [47, 66, 99, 99]]
CHROMINANCE = [row + [99] * 4 for row in _CORNER] + [[99] * 8] * 4


class Jpeg(BaseStep):
    """JPEG compression with 4:2:0 chroma, at a libjpeg `quality` from 1 to 100."""

    op: Literal["jpeg"]
    quality: Drawn

    @model_validator(mode="after")
    def _check(self) -> Jpeg:
        if low(self.quality) < 1 or high(self.quality) > 100:
            raise ValueError("it must be from 1 to 100")
        return self

    def draw(self, generator: Generator, state: ClipState) -> list[Entry]:
        return [
            make_entry(
                self.op,
                [
                    dict(quality=round(quality))
                    for quality in per_frame(self.quality, generator, state.count)
                ],
            )
        ]

    @staticmethod
    def apply(clip: Tensor, values: list[Entry]) -> Tensor:
        return jpeg(clip, [value["quality"] for value in values])

    def compression(self, pixels: float) -> tuple[str, float]:
        return "jpeg", jpeg_level(middle(self.quality))


def jpeg_level(quality: float) -> float:
    """The binary logarithm of the percentage by which libjpeg scales its tables at a quality."""
    return math.log2(max(5000 / quality if quality < 50 else 200 - 2 * quality, 1))


def quantisation(quality: int) -> tuple[np.ndarray, np.ndarray]:
    """The (8, 8) int64 quantisation tables of luma and chroma for a quality from 1 to 100.

    Raises:
        ValueError: the quality is out of range.
    """
    import numpy as np

    if not 1 <= quality <= 100:
        raise ValueError(f"JPEG quality {quality} is out of range: use 1 to 100.")
    percent = 5000 // quality if quality < 50 else 200 - 2 * quality
    luminance, chrominance = (
        ((table * percent + 50) // 100).clip(1, 255) for table in np.array([LUMINANCE, CHROMINANCE])
    )
    return luminance, chrominance


def jpeg(clip: Tensor, qualities: Sequence[int]) -> Tensor:
    """Encode and decode every frame, on the CPU.

    Args:
        clip: (F, 3, H, W) RGB in 8-bit levels; first rounded half up and clipped to [0, 255].
        qualities: one per frame, from 1 to 100.

    Returns:
        (F, 3, H, W) of the clip's type, in whole levels.

    Raises:
        ValueError: the number of qualities is not that of the frames, or one is out of range.
    """
    import numpy as np
    import torch

    from pipelines.clips.levels import quantise

    if len(clip) != len(qualities):
        raise ValueError(
            f"{len(clip)} frames but {len(qualities)} JPEG qualities: give one quality per frame."
        )
    frames = [
        _compress(quantise(frame.double()), quality)
        for frame, quality in zip(clip, qualities, strict=True)
    ]
    return torch.from_numpy(np.stack(frames)).permute(0, 3, 1, 2).contiguous().to(clip)


def _compress(frame: np.ndarray, quality: int) -> np.ndarray:
    import numpy as np
    from PIL import Image

    tables = [table.ravel().tolist() for table in quantisation(quality)]
    file = io.BytesIO()
    Image.fromarray(frame).save(file, "JPEG", qtables=tables, subsampling="4:2:0")
    return np.asarray(Image.open(file))

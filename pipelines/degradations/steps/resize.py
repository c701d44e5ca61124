"""Resizing by a random factor, without antialiasing, as in Real-ESRGAN."""

from __future__ import annotations

import math
from typing import TYPE_CHECKING, Annotated, Literal

from pydantic import Field, PositiveFloat, model_validator

from pipelines.degradations.base import BaseStep
from pipelines.degradations.entries import ClipState, Entry, Size, choose, make_entry, random_walk
from pipelines.params.degradations import Mode, Range, Shares
from pipelines.support.errors import unknown

if TYPE_CHECKING:
    from numpy.random import Generator
    from torch import Tensor


MODES = "area", "bilinear", "bicubic"


class Resize(BaseStep):
    """Resize by a random factor, with an interpolation mode drawn from `modes`.

    `shares` are the probabilities of drawing the factor from 1 to `factor.high` (`up`), from
    `factor.low` to 1 (`down`), or as 1 (`keep`). The factor applies to the current size, or with
    `of` to the HR size divided by that number. `even` rounds the new size up to even numbers.
    """

    op: Literal["resize"]
    shares: Shares[Literal["up", "down", "keep"]]
    factor: Range
    modes: Annotated[list[Mode], Field(min_length=1)]
    of: PositiveFloat | None = None
    even: bool = False

    @model_validator(mode="after")
    def _check(self) -> Resize:
        if not 0 < self.factor.low <= 1 <= self.factor.high:
            raise ValueError("factor must have a low above 0 and up to 1, and a high of 1 or above")
        return self

    def draw(self, generator: Generator, state: ClipState) -> list[Entry]:
        direction = choose(list(self.shares), generator, list(self.shares.values()))
        first, last = {
            "up": (1.0, self.factor.high),
            "down": (self.factor.low, 1.0),
            "keep": (1.0, 1.0),
        }[direction]
        factors = random_walk(
            float(generator.uniform(first, last)), self.factor, generator, state.count
        )
        origins = (
            [(state.hr[0] / self.of, state.hr[1] / self.of)] * state.count
            if self.of
            else state.sizes
        )

        def resized(side: float, factor: float) -> int:
            pixels = max(1, math.floor(side * factor + 1e-9))
            return pixels + pixels % 2 if self.even else pixels

        sizes = [
            (resized(height, factor), resized(width, factor))
            for factor, (height, width) in zip(factors, origins, strict=True)
        ]
        return [entry_for(choose(self.modes, generator), sizes, state)]

    @staticmethod
    def apply(clip: Tensor, values: list[Entry]) -> Tensor:
        return interpolate(clip, values[0]["height"], values[0]["width"], values[0]["mode"])

    def side_after(self, side: float) -> float:
        factors = {"up": (1 + self.factor.high) / 2, "down": (1 + self.factor.low) / 2, "keep": 1.0}
        typical = math.prod(factors[direction] ** share for direction, share in self.shares.items())
        return (1 / self.of if self.of else side) * typical


def entry_for(mode: Mode, sizes: list[Size], state: ClipState) -> Entry:
    """Build the entry that resizes each frame to its size in `sizes`, and update `state`."""
    state.sizes = sizes
    return make_entry(
        "resize", [dict(mode=mode, height=height, width=width) for height, width in sizes]
    )


def interpolate(clip: Tensor, height: int, width: int, mode: str) -> Tensor:
    """Resize every frame as `torch.nn.functional.interpolate` does with `align_corners=False`.

    `area` averages all source pixels that an output pixel touches, with equal weights. `bilinear`
    and `bicubic` (a = -0.75) use the nearest 2x2 and 4x4 pixels at any scale, so downsampling
    aliases. Borders are replicated. Computed in float64; bicubic may overshoot [0, 255].

    Args:
        clip: (F, C, H, W).
        height, width: output size.
        mode: one of `MODES`.

    Returns:
        (F, C, height, width) of the clip's type.

    Raises:
        VSRError: the mode is unknown.
    """
    import torch
    from torch.nn import functional

    if mode not in MODES:
        raise unknown("mode of resizing", mode, MODES)
    corners = None if mode == "area" else False

    def resized(frame: Tensor) -> Tensor:
        return functional.interpolate(
            frame[None], (height, width), mode=mode, align_corners=corners
        )[0]

    # One contiguous frame at a time: batch size and memory layout decide how PyTorch splits the
    # work, and so the last bits.
    return torch.stack([resized(frame.double().contiguous()).to(clip.dtype) for frame in clip])

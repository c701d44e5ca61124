"""Resizing by a random factor, without antialiasing, as in Real-ESRGAN."""

from __future__ import annotations

import math
from collections.abc import Sequence
from typing import TypedDict

import numpy as np
import torch
from torch import Tensor
from torch.nn import functional

from pipelines.degradations.entries import ClipState, Entry, Size, choose, make_entry, random_walk
from pipelines.degradations.registry import register
from pipelines.degradations.streams import framewise
from pipelines.params.degradations import Mode, Resize
from pipelines.support.errors import unknown

MODES = "area", "bilinear", "bicubic"


class Values(TypedDict):
    mode: Mode
    height: int
    width: int


def draw(step: Resize, generator: np.random.Generator, state: ClipState) -> list[Entry]:
    direction = choose(list(step.shares), generator, list(step.shares.values()))
    low, high = {"up": (1.0, step.factor.high), "down": (step.factor.low, 1.0), "keep": (1.0, 1.0)}[direction]
    factors = random_walk(float(generator.uniform(low, high)), step.factor, generator, state.count)
    origins = [(state.hr[0] / step.of, state.hr[1] / step.of)] * state.count if step.of else state.sizes

    def resized(side: float, factor: float) -> int:
        pixels = max(1, math.floor(side * factor + 1e-9))
        return pixels + pixels % 2 if step.even else pixels

    sizes = [(resized(height, factor), resized(width, factor)) for factor, (height, width) in zip(factors, origins, strict=True)]
    return [entry_for(choose(step.modes, generator), sizes, state)]


def entry_for(mode: Mode, sizes: list[Size], state: ClipState) -> Entry:
    """The entry that resizes the frames to these sizes, one for each; updates the state."""
    state.sizes = sizes
    return make_entry("resize", [Values(mode=mode, height=height, width=width) for height, width in sizes])


def apply(clip: Tensor, values: Sequence[Values]) -> Tensor:
    return interpolate(clip, values[0]["height"], values[0]["width"], values[0]["mode"])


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


register(Resize, draw, framewise(apply))

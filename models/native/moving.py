"""Operators that only move values: shifts of single channels, and pixel shuffle.

They take tensors that are `supported`, have no gradients, and do not check shapes.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

import torch
from torch import Tensor

from models.native.code import Array, Code, Value
from models.native.routine import LANES, Routine, channels_last, empty_features

MAX_SCALE = 8
"""Of `pixel_shuffle`: the lanes of the narrowest vectors."""


def shift(x: Tensor, channels: Mapping[tuple[int, int], Sequence[int]]) -> Tensor:
    """Sample the channels of (N, C, H, W) at their own distances, with zero padding.

    Args:
        channels: by distance, (down, right) in pixels. Each occurs once.

    Returns:
        (N, C, H, W), channels-last.
    """
    chosen = x.new_tensor(
        [[channel in group for channel in range(x.shape[1])] for group in channels.values()]
    )
    out = empty_features(*x.shape)
    _shift(channels_last(x), x.new_tensor(list(channels), dtype=torch.int32), chosen, out)
    return out


@Routine
def _shift(code: Code, x: Array, distances: Array, chosen: Array, out: Array) -> None:
    frames, channels, height, width = x.shape
    for job in code.jobs(frames * height):
        frame, row = job // height, job % height
        for channel in code.range(0, channels, LANES):
            for index in code.range(0, distances.shape[0]):
                down, right = row + distances[index, 0].index(), distances[index, 1].index()
                mask = (chosen[index] + channel).vector(code.first_lanes(channels - channel)) > 0.0
                source, target = x[frame, 0, down, right] + channel, out[frame, 0, row] + channel
                inside = mask & down.in_range(height)
                for column in code.range(0, width):
                    target[0, 0, 0, column].store(
                        source[0, 0, 0, column].vector(inside & (column + right).in_range(width)),
                        mask,
                    )


def pixel_shuffle(x: Tensor, scale: int) -> Tensor:
    """`F.pixel_shuffle` of (N, C * scale², H, W) to (N, C, scale * H, scale * W), in planes.
    `scale` is at most `MAX_SCALE`.
    """
    count, channels, height, width = x.shape
    colours, rows, columns = channels // scale**2, scale * height, scale * width
    out = empty_features(count * colours, 1, rows, columns).view(count, colours, rows, columns)
    _pixel_shuffle(channels_last(x), out, scale)
    return out


@Routine
def _pixel_shuffle(code: Code, x: Array, out: Array, scale: Value) -> None:
    (frames, _, height, width), mask = x.shape, code.first_lanes(scale)
    for job in code.jobs(frames * height):
        frame, row = job // height, job % height
        for line in code.range(0, out.shape[1] * scale):
            first = out[frame, line // scale, row * scale + line % scale]
            for source, target in code.walk(
                width, (x[frame, line * scale, row], x.strides[3]), (first, scale)
            ):
                target.store(source.vector(mask), mask)

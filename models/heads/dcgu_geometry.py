"""Where DCGU samples LR pixels for each HR pixel."""

from __future__ import annotations

import math
from typing import NamedTuple

import torch
from torch import Tensor

from models.backbones.any_scale import Size
from models.common.constants import cached
from models.heads.coordinates import Axis, axis
from models.heads.patches import (
    AxisGroup,
    PixelGroup,
    group_axis,
    group_pixels,
)


class Plan(NamedTuple):
    """Sampling geometry that all frames of a clip share."""

    size: Size
    rows: Axis
    columns: Axis
    row_groups: list[AxisGroup]
    column_groups: list[AxisGroup]
    pixel_groups: list[list[PixelGroup]]
    """For every row group, one for each column group."""
    order: tuple[Tensor, Tensor]
    """Positions of the HR rows and columns within the groups, see `group_axis`."""
    scale: float
    filters: Tensor | None = None
    """(neighbours + 1, phases, C), see `DCGU._spatial_filters`; None if they exceed `FILTER_TABLE`.
    """


@cached(2)
def make_plan(
    height: int, width: int, size: Size, split: bool, dtype: torch.dtype, device: torch.device
) -> Plan:
    """Plan the upsampling of LR frames to `size`, without filters.

    With `split`, LR pixels are grouped by their number of HR pixels; see `group_axis`.
    """
    rows, columns = axis(height, size[0]), axis(width, size[1])
    (row_groups, row_order), (column_groups, column_order) = (
        group_axis(rows, split),
        group_axis(columns, split),
    )
    pixel_groups = [
        [group_pixels(x, y, width, size[1], len(columns.offsets)) for y in column_groups]
        for x in row_groups
    ]
    pixel_groups = [
        [PixelGroup(*(part.to(device) for part in group)) for group in row] for row in pixel_groups
    ]
    like = torch.empty(0, dtype=dtype, device=device)
    rows, columns = rows.to(like), columns.to(like)
    scale = math.sqrt(size[0] * size[1] / (height * width))
    order = row_order.to(device), column_order.to(device)
    return Plan(size, rows, columns, row_groups, column_groups, pixel_groups, order, scale)


def linear_taps(side: int, offsets: Tensor, along: Axis) -> Tensor:
    """Return the taps (side, P) of linear interpolation at the centres of P HR pixels.

    `offsets`, (P,), are those of the pixels' near edges.
    """
    length = along.step / len(along.offsets)
    taps = torch.arange(side, device=offsets.device) - side // 2
    return (1 - (taps[:, None] - offsets - (length - 1) / 2).abs()).clamp_min(0)


def window_offsets(side: int, stride: int, like: Tensor) -> Tensor:
    """Return the index offsets (side * side,) from a pixel to the window centred on it.

    They apply to a flattened frame with rows of `stride` pixels.
    """
    step = torch.arange(side, device=like.device) - side // 2
    return (step[:, None] * stride + step).flatten()

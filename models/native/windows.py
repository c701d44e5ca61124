"""Reads a small window from a map of each pixel, as RAFT looks up its correlations.

A row of a window is one vector here. PyTorch's operators gather every value by its own index.
"""

from __future__ import annotations

from collections.abc import Sequence

from torch import Tensor

from models.native.code import INT32, Array, Code, Value
from models.native.routine import LANES, Routine

BLOCK = 64
"""Maps that a thread takes at a time."""


def read_windows(pyramid: Sequence[Tensor], x: Tensor, y: Tensor, radius: int) -> Tensor:
    """Interpolate M maps bilinearly around one position each, on every level of a pyramid.

    The tensors must be `supported`. Values outside a map are 0.

    Args:
        pyramid: contiguous levels (M, H, W), each half as large as the one before.
        x, y: (M,), in pixels of the first level.
        radius: of the windows, in pixels of their level.

    Returns:
        (M, levels, 2 radius + 1 rows, as many columns).
    """
    side = 2 * radius + 1
    out = x.new_empty(len(x), len(pyramid), side, side)
    for level, maps in enumerate(pyramid):
        _read(maps, x / 2**level - radius, y / 2**level - radius, out[:, level], side=side)
    return out


@Routine
def _read(code: Code, maps: Array, lefts: Array, tops: Array, out: Array, *, side: int) -> None:
    count, height, width = maps.shape

    def split(position: Value, size: Value) -> tuple[Value, Value]:
        """The index of the pixel before a position, and the fraction beyond it."""
        outside = position.like(-side - 1)
        clamped = position.at_least(outside).at_most(size.to_float())
        whole = outside.unless(clamped > outside, clamped).floor()  # NaN must not reach an index
        return whole.to_integer(), clamped - whole

    def load(index: Value, row: Value, column: Value) -> Value:
        inside = (code.ramp(INT32) + column).in_range(width) & row.in_range(height)
        return (maps[index, row] + column).vector(inside)

    def between(one: Value, other: Value, fraction: Value) -> Value:
        return one.add_product(other - one, fraction)

    for block in code.jobs(count.parts(BLOCK)):
        for index in code.range(block * BLOCK, ((block + 1) * BLOCK).at_most(count)):
            left, rightwards = split(lefts[index].scalar(), width)
            top, downwards = split(tops[index].scalar(), height)
            for first in range(0, side, LANES):
                rows = []
                for row in range(side + 1):
                    before = load(index, top + row, left + first)
                    after = load(index, top + row, left + first + 1)
                    rows.append(between(before, after, rightwards))
                wanted = code.first_lanes(code.integer(side - first))
                for row in range(side):
                    values = between(rows[row], rows[row + 1], downwards)
                    (out[index, row] + first).store(values, wanted)

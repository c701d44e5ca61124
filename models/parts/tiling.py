"""Runs the convolutional layers of an autoencoder in tiles.

A group normalisation takes its statistics from the whole frame. Tiles that take their own differ in colour and contrast, which no
overlap hides. Here a first pass over the tiles only gathers the statistics, and the second uses them in every tile.
"""

from __future__ import annotations

import itertools
import math
from collections.abc import Callable, Mapping, Sequence
from typing import Any, NamedTuple

import torch
from torch import Tensor
from torch.nn import functional as F
from torch.overrides import TorchFunctionMode


class Span(NamedTuple):
    """The part of an axis that a tile reads, and the part of it that it is responsible for."""

    read: range
    kept: range


def spans(length: int, side: int, margin: int) -> list[Span]:
    """Divide an axis evenly into parts of at most `side`, each read with `margin` more at its inner ends."""
    count = math.ceil(length / side)
    ends = [length * index // count for index in range(count + 1)]
    return [Span(range(max(0, a - margin), min(length, b + margin)), range(a, b)) for a, b in itertools.pairwise(ends)]


def tiled(function: Callable[..., Tensor], inputs: Sequence[Tensor], side: int, margin: int, unit: int = 1) -> Tensor:
    """`function(*inputs)`, with the memory of one tile, and in two passes unless there is only one.

    Args:
        function: takes and returns tensors (..., H, W) of any resolution. Only its group normalisations may reach further than `margin`.
        inputs: their sides are multiples of those of the smallest.
        side, margin: of a tile, and what it reads beyond that, in cells.
        unit: the side of a cell in pixels of the smallest input. Every feature map must have whole pixels per cell.
    """
    height, width = (min(tensor.shape[axis] for tensor in inputs) // unit for axis in (-2, -1))
    tiles = list(itertools.product(spans(height, side, margin), spans(width, side, margin)))
    if len(tiles) == 1:
        return function(*inputs)
    whole = range(height), range(width)

    def run(norms: _SharedNorms, rows: Span, columns: Span) -> Tensor:
        norms.begin(rows, columns)
        with norms:
            return function(*(_crop(tensor, whole, (rows.read, columns.read)) for tensor in inputs))

    gathering = _SharedNorms()
    for tile in tiles:
        run(gathering, *tile)
    sharing = _SharedNorms(gathering.statistics())
    output: Tensor | None = None
    for rows, columns in tiles:
        kept = _crop(run(sharing, rows, columns), (rows.read, columns.read), (rows.kept, columns.kept))
        if output is None:
            factor = kept.shape[-1] // len(columns.kept)
            output = kept.new_empty(*kept.shape[:-2], height * factor, width * factor)
        _crop(output, whole, (rows.kept, columns.kept)).copy_(kept)
    assert output is not None
    return output


def _crop(tensor: Tensor, covers: tuple[range, range], wanted: tuple[range, range]) -> Tensor:
    """A view of the cells `wanted` of a tensor (..., H, W) that `covers` these rows and columns of cells."""
    for axis, (outer, inner) in enumerate(zip(covers, wanted, strict=True), -2):
        factor = tensor.shape[axis] // len(outer)
        tensor = tensor.narrow(axis, (inner.start - outer.start) * factor, len(inner) * factor)
    return tensor


class _SharedNorms(TorchFunctionMode):
    """Gathers the statistics of every group normalisation over tiles, or applies the `given` ones: mean and variance, (N, groups), in the
    order of the calls."""

    def __init__(self, given: Sequence[tuple[Tensor, Tensor]] | None = None) -> None:
        super().__init__()
        self._given = given
        self._gathered: dict[int, list[tuple[int, Tensor, Tensor]]] = {}

    def begin(self, rows: Span, columns: Span) -> None:
        """Announce the next tile."""
        self._read, self._kept, self._calls = (rows.read, columns.read), (rows.kept, columns.kept), itertools.count()

    def statistics(self) -> list[tuple[Tensor, Tensor]]:
        """Mean and variance over all tiles, by the law of total variance."""
        found = []
        for tiles in self._gathered.values():
            total = sum(cells for cells, _, _ in tiles)
            mean = torch.stack([own * (cells / total) for cells, own, _ in tiles]).sum(0)
            variance = torch.stack([(spread + (own - mean) ** 2) * (cells / total) for cells, own, spread in tiles]).sum(0)
            found.append((mean, variance))
        return found

    def __torch_function__(self, func: Any, types: Any, args: Sequence[Any] = (), kwargs: Mapping[str, Any] | None = None) -> Any:
        return (self._normalise if func is F.group_norm else func)(*args, **(kwargs or {}))

    def _normalise(
        self, x: Tensor, num_groups: int, weight: Tensor | None = None, bias: Tensor | None = None, eps: float = 1e-5
    ) -> Tensor:
        call = next(self._calls)
        if self._given is None:
            groups = _crop(x, self._read, self._kept).float().reshape(len(x), num_groups, -1)
            variance, mean = torch.var_mean(groups, dim=-1, correction=0)
            self._gathered.setdefault(call, []).append((math.prod(map(len, self._kept)), mean, variance))
            return F.group_norm(x, num_groups, weight, bias, eps)
        mean, variance = (value.repeat_interleave(x.shape[1] // num_groups, dim=1) for value in self._given[call])
        factor = torch.rsqrt(variance + eps) * (1 if weight is None else weight)
        shift = (0 if bias is None else bias) - mean * factor
        shape = (*x.shape[:2], *(1,) * (x.dim() - 2))
        return torch.addcmul(shift.view(shape), x, factor.view(shape)).to(x.dtype)

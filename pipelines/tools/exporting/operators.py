"""ONNX translations of the operators that torch's exporter does not support.

`TABLE` has those for constant frame sizes, and `FREE_TABLE` those for free ones.

Specification: ONNX, operators of opset 20 (DeformConv, MatMul, Gather, ReduceMax, Resize).
"""

# onnxscript declares its operators on types of tensors, but the exporter passes them values of a
# graph.
# mypy: disable-error-code="type-var, arg-type, return-value"

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

import numpy as np
import onnx_ir
import torch
import torchvision.ops  # noqa: F401 - registers the operators
from onnxscript import opset20 as op

import models.common.pooling  # noqa: F401 - registers the operator
from models.common.resize import weight_matrix

Side = int | onnx_ir.Value
"""A number of pixels, constant or computed in the graph."""

MARGIN = 2
"""Pixels beyond the border that bicubic upsampling reads."""


def deform_conv2d(
    x: onnx_ir.Value,
    weight: onnx_ir.Value,
    offset: onnx_ir.Value,
    mask: onnx_ir.Value,
    bias: onnx_ir.Value,
    stride_h: int,
    stride_w: int,
    pad_h: int,
    pad_w: int,
    dilation_h: int,
    dilation_w: int,
    groups: int,
    offset_groups: int,
    use_mask: bool,
) -> onnx_ir.Value:
    """Translate torchvision's deformable convolution to ONNX's equivalent DeformConv."""
    return op.DeformConv(
        x,
        weight,
        offset,
        bias,
        mask,
        strides=[stride_h, stride_w],
        pads=[pad_h, pad_w, pad_h, pad_w],
        dilations=[dilation_h, dilation_w],
        group=groups,
        offset_group=offset_groups,
    )


def imresize(x: onnx_ir.Value, scales: Sequence[float], size: Sequence[int]) -> onnx_ir.Value:
    """Translate `models.common.resize.imresize` to ONNX, for a fixed size.

    The result is a product of three matrices: row weights, image, column weights.
    """
    height, width = _size(x)
    rows = weight_matrix(height, scales[0], size[0])
    columns = weight_matrix(width, scales[1], size[1]).T
    return op.MatMul(
        op.MatMul(_constant(rows.astype(np.float32)), x), _constant(columns.astype(np.float32))
    )


def adaptive_max_pool2d(
    x: onnx_ir.Value, size: Sequence[int]
) -> tuple[onnx_ir.Value, onnx_ir.Value]:
    """Translate adaptive max pooling to ONNX, for a fixed size.

    Along an axis, window i reaches from floor(i h / H) to ceil((i + 1) h / H). The second result is
    a placeholder for the indices of the maxima, which no network uses.
    """
    for axis, length, side in zip((2, 3), _size(x), size, strict=True):
        begins, ends = np.arange(side) * length // side, -(-(np.arange(side) + 1) * length // side)
        reach = np.arange((ends - begins).max())
        # Shorter windows repeat their last pixel.
        indices = np.minimum(begins[:, None] + reach, ends[:, None] - 1)
        x = op.ReduceMax(
            op.Gather(x, _constant(indices.astype(np.int64)), axis=axis),
            _constant(np.array([axis + 1])),
            keepdims=0,
        )
    return x, x


def free_imresize(x: onnx_ir.Value, scales: Sequence[float], size: Sequence[Side]) -> onnx_ir.Value:
    """Translate `models.common.resize.imresize` to ONNX, for a free size and an integer factor.

    `x` is (N, C, h, w). ONNX's Resize has the same kernel but does not mirror the borders, so they
    are padded first.

    Raises:
        ValueError: the factor is not a whole number.
    """
    if any(scale % 1 for scale in scales):
        raise ValueError(f"bicubic resizing by {scales[0]:g} needs a fixed size")
    for axis in (2, 3):
        length = _length(x, axis)
        positions = op.Range(_integer(-MARGIN), op.Add(length, _integer(MARGIN)), _integer(1))
        mirrored = op.Min(
            op.Max(positions, op.Sub(_integer(-1), positions)),
            op.Sub(op.Add(length, length), op.Add(positions, _integer(1))),
        )
        x = op.Gather(x, mirrored, axis=axis)
    factors = _constant(np.array([1, 1, *scales], np.float32))
    margins = MARGIN * np.array(scales, np.int64)
    large = op.Resize(
        x,
        None,
        factors,
        mode="cubic",
        cubic_coeff_a=-0.5,
        coordinate_transformation_mode="half_pixel",
    )
    return op.Slice(large, _constant(margins), _constant(-margins), _constant(np.array([2, 3])))


def free_adaptive_max_pool(x: onnx_ir.Value, size: Sequence[Side]) -> onnx_ir.Value:
    """Translate adaptive max pooling to ONNX, for a free size: the graph computes the windows."""
    zero, one = _integer(0), _integer(1)
    for axis, side in zip((2, 3), map(_integer, size), strict=True):
        length = _length(x, axis)
        areas = op.Unsqueeze(op.Range(zero, side, one), _constant(np.array([1])))
        begins = op.Div(op.Mul(areas, length), side)
        lasts = op.Div(op.Sub(op.Mul(op.Add(areas, one), length), one), side)
        reach = op.Range(zero, op.Add(op.ReduceMax(op.Sub(lasts, begins), keepdims=0), one), one)
        indices = op.Min(op.Add(begins, reach), lasts)
        x = op.ReduceMax(
            op.Gather(x, indices, axis=axis), _constant(np.array([axis + 1])), keepdims=0
        )
    return x


def free_nearest(
    x: onnx_ir.Value, size: Sequence[Side] | None, scales: Sequence[float] | None
) -> onnx_ir.Value:
    """Translate nearest-neighbour resizing to ONNX, with PyTorch's float32 index arithmetic.

    ONNX's Resize rounds differently, and at some sizes takes the row next to PyTorch's.
    """
    if size is None:
        factors = _constant(np.array([1, 1, *(scales or ())], np.float32))
        return op.Resize(
            x,
            None,
            factors,
            mode="nearest",
            nearest_mode="floor",
            coordinate_transformation_mode="asymmetric",
        )
    # Gathering columns is slower, so do it first, while there are fewer rows.
    for axis, side in zip((3, 2), map(_integer, reversed(size)), strict=True):
        positions = op.Range(_integer(0), side, _integer(1))
        length, count, targets = (
            op.Cast(each, to=onnx_ir.DataType.FLOAT) for each in (_length(x, axis), side, positions)
        )
        x = op.Gather(
            x,
            op.Cast(op.Floor(op.Mul(targets, _quotient(length, count))), to=onnx_ir.DataType.INT64),
            axis=axis,
        )
    return x


def _quotient(length: onnx_ir.Value, count: onnx_ir.Value) -> onnx_ir.Value:
    """Compute `length / count` in the graph, correctly rounded in float32.

    That holds for whole numbers below 2^13. OpenVINO's Div multiplies by the reciprocal, which can
    be one bit off, so this is a long division, exact but for its last and smallest term.
    """
    digits, rest = [], length
    for unit in (_constant(np.array(2.0**-bits, np.float32)) for bits in (10, 20)):
        digits.append(op.Mul(op.Floor(op.Div(op.Div(rest, count), unit)), unit))
        rest = op.Sub(rest, op.Mul(digits[-1], count))
    return op.Add(op.Add(*digits), op.Div(rest, count))


def _length(x: onnx_ir.Value, axis: int) -> onnx_ir.Value:
    return op.Gather(op.Shape(x), _integer(axis))


def type_as(x: onnx_ir.Value, like: onnx_ir.Value) -> onnx_ir.Value:
    """`Tensor.type_as` as a node. Torch omits a cast to the same type, and then fails on constants."""
    return op.Identity(op.CastLike(x, like))


def _integer(number: Side) -> onnx_ir.Value:
    """Convert a constant or computed integer to a scalar in the graph."""
    return _constant(np.array(number, np.int64)) if isinstance(number, int) else op.Squeeze(number)


def _size(x: onnx_ir.Value) -> list[int]:
    """Return the height and width of a tensor whose size is fixed in the graph."""
    assert x.shape is not None
    return [int(side) for side in x.shape[-2:]]


def _constant(values: np.ndarray) -> onnx_ir.Value:
    value: Any = onnx_ir.tensor(np.array(values, order="C"))  # accepts arrays, unlike its type says
    return op.Constant(value=value)


TABLE: dict[Callable[..., object], Callable[..., object]] = {
    torch.ops.torchvision.deform_conv2d.default: deform_conv2d,
    torch.ops.aten.type_as.default: type_as,
    torch.ops.vsr.imresize.default: imresize,
    torch.ops.aten.adaptive_max_pool2d.default: adaptive_max_pool2d,
}
"""The `custom_translation_table` for torch's exporter."""

FREE_TABLE: dict[Callable[..., object], Callable[..., object]] = {
    **TABLE,
    torch.ops.vsr.imresize.default: free_imresize,
    torch.ops.vsr.adaptive_max_pool.default: free_adaptive_max_pool,
    torch.ops.aten.upsample_nearest2d.vec: free_nearest,
}
"""The same for a free frame size."""

"""Convolutions by `models.native.winograd` as operators with gradients."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import product

import torch
from torch import Tensor
from torch.autograd import Function

from models.native.code import Array, Code, Index, Value, Variable
from models.native.routine import LANES, Context, Routine, channels_last, workspace
from models.native.winograd import convolve

BAND = 1024
"""Pixels whose share of the gradient of the weights is summed by one job."""

Gradients = tuple[Tensor | None, ...]


class Convolution(Function):
    """`convolve` of channels-last features; `skip` cannot be combined with a `slope` below 1."""

    @staticmethod
    def forward(
        ctx: Context, x: Tensor, weight: Tensor, bias: Tensor | None, skip: Tensor | None, slope: float, shuffle: bool
    ) -> Tensor:
        out = convolve(x, weight, bias, skip=skip, slope=slope, shuffle=shuffle)
        ctx.save_for_backward(x, weight, out if slope < 1 else None)
        ctx.slope, ctx.shuffle = slope, shuffle
        return out

    @staticmethod
    def backward(ctx: Context, gradient: Tensor) -> Gradients:
        x, weight, rectified = ctx.saved_tensors
        needed, gradient = ctx.needs_input_grad, channels_last(gradient)
        if rectified is not None:
            gradient = _unrectified(gradient, rectified, ctx.slope, True)
        if ctx.shuffle:
            count, _, height, width = x.shape
            pairs = gradient.permute(0, 2, 3, 1).reshape(count, height, 2, width, -1)
            gradient = pairs.transpose(2, 3).flatten(3).permute(0, 3, 1, 2)
        return *_gradients(gradient, x, weight, needed[:3]), gradient if needed[3] else None, None, None


class ResidualBlock(Function):
    """`x + conv2(relu(conv1(x)))` of channels-last features. With few channels, an operator costs as much as its arithmetic."""

    @staticmethod
    def forward(ctx: Context, x: Tensor, weight1: Tensor, bias1: Tensor, weight2: Tensor, bias2: Tensor) -> Tensor:
        hidden = convolve(x, weight1, bias1, slope=0.0)
        ctx.save_for_backward(x, hidden, weight1, bias1, weight2)
        return convolve(hidden, weight2, bias2, skip=x)

    @staticmethod
    def backward(ctx: Context, gradient: Tensor) -> Gradients:
        x, hidden, weight1, bias1, weight2 = ctx.saved_tensors
        needed, gradient = ctx.needs_input_grad, channels_last(gradient)
        if torch.is_grad_enabled():  # the saved one has no history to differentiate
            hidden = Convolution.apply(x, weight1, bias1, None, 0.0, False)
        of_hidden, *of_second = _gradients(gradient, hidden, weight2, (True, *needed[3:]))
        return *_gradients(_unrectified(of_hidden, hidden, 0.0, True), x, weight1, needed[:3], gradient), *of_second


_unrectified = torch.ops.aten.leaky_relu_backward.default


def _gradients(gradient: Tensor, x: Tensor, weight: Tensor, needed: Sequence[bool], skip: Tensor | None = None) -> Gradients:
    """Those of the input, the weight and the bias that are `needed`, from the gradient of the output. `skip` is added to the first."""
    size = weight.shape[-1]
    if torch.is_grad_enabled():  # meta-learning differentiates the gradients, too
        of_x, of_weight, of_bias = torch.ops.aten.convolution_backward(
            gradient, x, weight, [len(weight)], [1, 1], [size // 2] * 2, [1, 1], False, [0, 0], 1, needed
        )
        of_x = of_x + skip if needed[0] and skip is not None else of_x
    else:
        of_x = convolve(gradient, weight, skip=skip, transposed=True) if needed[0] else None
        of_weight, of_bias = _parameter_gradients(x, gradient, size) if needed[1] or needed[2] else (None, None)
    return of_x, of_weight, of_bias if needed[2] else None


def _parameter_gradients(x: Tensor, gradient: Tensor, size: int) -> tuple[Tensor, Tensor]:
    """The gradients of the weight and the bias, from the input and the gradient of the output."""
    count, inputs, height, width = x.shape
    outputs, rows = gradient.shape[1], -(-BAND // width)
    weight = x.new_empty_strided((outputs, inputs, size, size), (1, outputs, size * inputs * outputs, inputs * outputs))
    bias, memory = x.new_empty(outputs), workspace(count * -(-height // rows) * (size**2 * inputs + 1) * outputs)
    together = min(inputs, 3 * LANES // 2 // size)  # the sums take three quarters of the registers
    _correlate(x, channels_last(gradient), weight, bias, memory, rows, size=size, together=together)
    return weight, bias


@Routine
def _correlate(
    code: Code, x: Array, gradient: Array, weight: Array, bias: Array, memory: Array, rows: Value, *, size: int, together: int
) -> None:
    """Sum over each band of `rows` rows, for `together` input channels at a time, and then over the bands in their order."""
    (frames, inputs, height, width), outputs = x.shape, gradient.shape[1]
    bands, weights = height.parts(rows), size**2 * inputs * outputs
    shares = memory.with_strides(weights + outputs, size * inputs * outputs, inputs * outputs, outputs)
    for job in code.jobs(frames * bands):
        frame, top = job // bands, job % bands * rows
        bottom = (top + rows).at_most(height)
        for output in code.range(0, outputs, LANES):
            mask, errors, share = code.first_lanes(outputs - output), gradient[frame] + output, shares[job] + output
            total = Variable(code.zeros)
            for row in code.range(top, bottom):
                total.value += _sum(code, errors[0, 0, row], width, errors.strides[3], mask)
            (share + weights).store(total.value, mask)
            for channel in code.range(0, inputs, together):
                first = channel.at_most(inputs - together)  # the last ones overlap those before
                for tap in code.range(0, size):
                    down, sums = tap - size // 2, [[Variable(code.zeros) for _ in range(size)] for _ in range(together)]
                    for row in code.range((top + down).at_least(0), (bottom + down).at_most(height)):
                        _correlate_row(code, x[frame, 0, row] + first, errors[0, 0, row - down], mask, sums)
                    target = share[0, tap, 0, first]
                    for index, column in product(range(together), range(size)):
                        target[0, 0, column, index].store(sums[index][column].value, mask)
    for _ in code.jobs(1):
        for source, target, floats in ((shares, weight, weights), (shares + weights, bias, outputs)):
            for first in code.range(0, floats, LANES):
                mask = code.first_lanes(floats - first)
                (target + first).store(_sum(code, source + first, frames * bands, shares.strides[0], mask), mask)


def _correlate_row(code: Code, pixels: Array, errors: Array, mask: Value, sums: list[list[Variable]]) -> None:
    """Add the products of one row to `sums`, by input channel and column of the kernel."""
    margin, width = len(sums[0]) // 2, pixels.shape[3]
    # The errors around a pixel, from right to left.
    columns = map(code.integer, range(margin - 1, -margin - 1, -1))
    window = [Variable(errors[0, 0, 0, column].vector(mask & column.in_range(width))) for column in columns]

    def add(pixel: Array, newest: Value) -> None:
        around = [newest, *(error.value for error in window)]
        for channel, of_channel in enumerate(sums):
            value = newest.like((pixel + channel).scalar())
            for total, error in zip(of_channel, around, strict=True):
                total.add_product(value, error)
        for kept, error in zip(window, around, strict=False):
            kept.value = error

    for pixel, error in code.walk(width - margin, (pixels, pixels.strides[3]), (errors[0, 0, 0, margin], errors.strides[3])):
        add(pixel, error.vector(mask))
    for column in code.range((width - margin).at_least(0), width):
        add(pixels[0, 0, 0, column], code.zeros)


def _sum(code: Code, first: Array, count: Value, stride: Index, mask: Value) -> Value:
    total = Variable(code.zeros)
    for (each,) in code.walk(count, (first, stride)):
        total.value += each.vector(mask)
    return total.value

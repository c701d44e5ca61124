"""Group and layer normalisation of channels-last features, with gradients.

PyTorch's operators work group by group, or pixel by pixel, and are slow if these have few channels.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import reduce
from operator import add, mul

import torch
from torch import Tensor
from torch.nn import functional as F

from models.native.code import Array, Code, Value, Variable
from models.native.routine import LANES, Context, Routine

MAX_VALUES = 2**20
"""Of a sample in a group normalisation. One thread takes it whole, and reads it three times."""

MAX_CHANNELS = 32
"""Of a layer normalisation. With more, PyTorch is as fast."""

NARROW = 8
"""Lanes for the channels of a pixel, whose sums then have the same order on every processor."""

BLOCK = 64
"""Pixels that are summed first. One long sum in float32 would lose digits."""


class GroupNormalisation(torch.autograd.Function):
    """`F.group_norm` of contiguous, `supported` features (N, pixels, C)."""

    @staticmethod
    def forward(
        ctx: Context, x: Tensor, weight: Tensor, bias: Tensor, groups: int, eps: float
    ) -> Tensor:
        out, moments = torch.empty_like(x), x.new_empty(len(x), 2, x.shape[2])
        _normalise(x, weight.contiguous(), bias.contiguous(), out, moments, groups, float(eps))
        ctx.save_for_backward(x, weight, bias, moments)
        ctx.groups, ctx.eps = groups, float(eps)
        return out

    @staticmethod
    def backward(ctx: Context, gradient: Tensor) -> tuple[Tensor | None, ...]:
        x, weight, bias, moments = ctx.saved_tensors
        if torch.is_grad_enabled():  # meta-learning differentiates the gradients, too

            def plain(x: Tensor, weight: Tensor, bias: Tensor) -> Tensor:
                return F.group_norm(x.mT.contiguous(), ctx.groups, weight, bias, ctx.eps).mT

            return *_differentiable(plain, (x, weight, bias), gradient), None, None
        of_x, sums = torch.empty_like(x), x.new_empty(len(x), 4, x.shape[2])
        features = gradient.contiguous(), x, weight.contiguous(), moments
        _normalise_backward(*features, of_x, sums, ctx.groups, ctx.eps)
        of_bias, of_weight, _, _ = sums.sum(0)
        return of_x, of_weight, of_bias, None, None


class LayerNormalisation(torch.autograd.Function):
    """`F.layer_norm` over the channels of contiguous, `supported` features (pixels, C).

    C is at most `MAX_CHANNELS`.
    """

    @staticmethod
    def forward(ctx: Context, x: Tensor, weight: Tensor, bias: Tensor, eps: float) -> Tensor:
        out, ctx.eps = torch.empty_like(x), float(eps)
        parameters = weight.contiguous(), bias.contiguous()
        _normalise_pixels(x, *parameters, out, ctx.eps, lanes=NARROW, channels=len(weight))
        ctx.save_for_backward(x, weight, bias)
        return out

    @staticmethod
    def backward(ctx: Context, gradient: Tensor) -> tuple[Tensor | None, ...]:
        x, weight, bias = ctx.saved_tensors
        if torch.is_grad_enabled():

            def plain(x: Tensor, weight: Tensor, bias: Tensor) -> Tensor:
                return F.layer_norm(x, weight.shape, weight, bias, ctx.eps)

            return *_differentiable(plain, (x, weight, bias), gradient), None
        of_x, sums = torch.empty_like(x), x.new_empty(math.ceil(len(x) / BLOCK), 2, len(weight))
        arguments = gradient.contiguous(), x, weight.contiguous(), of_x, sums, ctx.eps
        _normalise_pixels_backward(*arguments, lanes=NARROW, channels=len(weight))
        of_weight, of_bias = sums.sum(0)
        return of_x, of_weight, of_bias, None


def _differentiable(
    function: Callable[..., Tensor], inputs: Sequence[Tensor], gradient: Tensor
) -> tuple[Tensor, ...]:
    """The gradients of a function's inputs by PyTorch's operators, with their own history."""
    inputs = [each if each.requires_grad else each.detach().requires_grad_() for each in inputs]
    return torch.autograd.grad(function(*inputs), inputs, gradient, create_graph=True)


@Routine
def _normalise_pixels(
    code: Code, x: Array, weight: Array, bias: Array, out: Array, eps: Value, *, channels: int
) -> None:
    row = _Row(code, channels)
    for block in code.jobs(x.shape[0].parts(BLOCK)):
        for pixel in code.range(block * BLOCK, ((block + 1) * BLOCK).at_most(x.shape[0])):
            normalised, _ = row.normalised(x[pixel], eps)
            terms = zip(row.load(bias), normalised, row.load(weight), strict=True)
            row.store(out[pixel], [shift.add_product(*product) for shift, *product in terms])


@Routine
def _normalise_pixels_backward(
    code: Code,
    gradient: Array,
    x: Array,
    weight: Array,
    of_x: Array,
    sums: Array,
    eps: Value,
    *,
    channels: int,
) -> None:
    """`sums` (blocks, 2, C) gets each block's gradients of the weight and the bias."""
    row = _Row(code, channels)
    for block in code.jobs(x.shape[0].parts(BLOCK)):
        of_weight, of_bias = ([Variable(code.zeros) for _ in row.masks] for _ in range(2))
        for pixel in code.range(block * BLOCK, ((block + 1) * BLOCK).at_most(x.shape[0])):
            normalised, scale = row.normalised(x[pixel], eps)
            errors = row.load(gradient[pixel])
            for index, error in enumerate(errors):
                of_weight[index].add_product(error, normalised[index])
                of_bias[index].value += error
            weighted = list(map(mul, errors, row.load(weight), strict=False))
            mean, slope = row.mean(weighted), row.mean(map(mul, weighted, normalised, strict=False))
            pairs = zip(weighted, normalised, strict=True)
            row.store(of_x[pixel], [(each - mean - value * slope) * scale for each, value in pairs])
        for index, totals in enumerate((of_weight, of_bias)):
            row.store(sums[block, index], [total.value for total in totals])


class _Row:
    """The channels of a pixel as a list of vectors, with zeros after the last channel."""

    def __init__(self, code: Code, channels: int) -> None:
        self._code, self._channels = code, channels
        self.masks = {
            first: code.first_lanes(code.integer(channels - first))
            for first in range(0, channels, code.lanes)
        }

    def load(self, pixel: Array) -> list[Value]:
        return [(pixel + first).vector(mask) for first, mask in self.masks.items()]

    def store(self, pixel: Array, vectors: Sequence[Value]) -> None:
        for (first, mask), vector in zip(self.masks.items(), vectors, strict=True):
            (pixel + first).store(vector, mask)

    def mean(self, vectors: Iterable[Value]) -> Value:
        return reduce(add, vectors).sum() * (1 / self._channels)

    def normalised(self, pixel: Array, eps: Value) -> tuple[list[Value], Value]:
        """A pixel with the mean 0 and the variance 1, and the factor that gave it this variance."""
        values = self.load(pixel)
        mean = self.mean(values)
        pairs = zip(self.masks.values(), values, strict=True)
        centred = [self._code.zeros.unless(mask, value - mean) for mask, value in pairs]
        scale = eps.like(1.0) / (self.mean(map(mul, centred, centred, strict=False)) + eps).sqrt()
        return [value * scale for value in centred], scale


@Routine
def _normalise(
    code: Code,
    x: Array,
    weight: Array,
    bias: Array,
    out: Array,
    moments: Array,
    groups: Value,
    eps: Value,
) -> None:
    """`moments` (N, 2, C) gets the mean and the variance of every channel's group."""
    for index in code.jobs(x.shape[0]):
        sample = _Sample(code, x, index, groups)
        means, variances = moments[index, 0], moments[index, 1]
        for _ in sample.vectors():
            sample.store(means, sample.sum(sample.read))
        sample.average_groups(means)
        for _ in sample.vectors():
            sample.store(variances, sample.sum_of_squares(sample.load(means)))
        sample.average_groups(variances)
        for _ in sample.vectors():
            mean, shift = sample.load(means), sample.load(bias)
            factor = sample.load(weight) / (sample.load(variances) + eps).sqrt()
            for pixel in code.range(0, x.shape[1]):
                centred = sample.read(pixel) - mean
                sample.store(out[index, pixel], shift.add_product(centred, factor))


@Routine
def _normalise_backward(
    code: Code,
    gradient: Array,
    x: Array,
    weight: Array,
    moments: Array,
    of_x: Array,
    sums: Array,
    groups: Value,
    eps: Value,
) -> None:
    """`sums` (N, 4, C) gets each sample's gradients of the bias and the weight, and two rows of
    intermediate values.
    """

    def error(pixel: Value) -> Value:
        return sample.load(gradient[index, pixel])

    def weighted_error(pixel: Value) -> Value:
        return error(pixel) * (sample.read(pixel) - mean)

    def statistics() -> tuple[Value, Value]:
        deviation = (sample.load(moments[index, 1]) + eps).sqrt()
        return sample.load(moments[index, 0]), deviation.like(1.0) / deviation

    for index in code.jobs(x.shape[0]):
        sample = _Sample(code, x, index, groups)
        through_mean, through_variance = sums[index, 2], sums[index, 3]
        for _ in sample.vectors():
            mean, scale = statistics()
            of_bias, of_weight = sample.sum(error), sample.sum(weighted_error) * scale
            sample.store(sums[index, 0], of_bias)
            sample.store(sums[index, 1], of_weight)
            sample.store(through_mean, of_bias * sample.load(weight))
            sample.store(through_variance, of_weight * sample.load(weight))
        sample.average_groups(through_mean)
        sample.average_groups(through_variance)
        for _ in sample.vectors():
            mean, scale = statistics()
            factor = sample.load(weight) * scale
            shift = sample.load(through_mean) * scale * -1.0
            slope = sample.load(through_variance) * scale * scale * -1.0
            for pixel in code.range(0, x.shape[1]):
                indirect = shift.add_product(sample.read(pixel) - mean, slope)
                sample.store(of_x[index, pixel], indirect.add_product(error(pixel), factor))


class _Sample:
    """The sample `index` of features (N, pixels, C), one vector of channels at a time."""

    def __init__(self, code: Code, x: Array, index: Value, groups: Value) -> None:
        self._code, self._x, self._groups = code, x[index], groups
        _, self._pixels, self._channels = x.shape

    def vectors(self) -> Iterator[None]:
        """A loop over the vectors of channels, to which the other methods then refer."""
        for channel in self._code.range(0, self._channels, LANES):
            self._channel, self._mask = channel, self._code.first_lanes(self._channels - channel)
            yield

    def load(self, row: Array) -> Value:
        return (row + self._channel).vector(self._mask)

    def store(self, row: Array, value: Value) -> None:
        (row + self._channel).store(value, self._mask)

    def read(self, pixel: Value) -> Value:
        return self.load(self._x[0, pixel])

    def sum(self, term: Callable[[Value], Value]) -> Value:
        """The sum of `term(pixel)` over all pixels."""
        total = Variable(self._code.zeros)
        for first in self._code.range(0, self._pixels, BLOCK):
            block = Variable(self._code.zeros)
            for pixel in self._code.range(first, (first + BLOCK).at_most(self._pixels)):
                block.value += term(pixel)
            total.value += block.value
        return total.value

    def sum_of_squares(self, mean: Value) -> Value:
        """The sum of the squared deviations from `mean` over all pixels."""

        def square(pixel: Value) -> Value:
            deviation = self.read(pixel) - mean
            return deviation * deviation

        return self.sum(square)

    def average_groups(self, sums: Array) -> None:
        """Replace each channel's sum over the pixels by the mean of its group."""
        code, size = self._code, self._channels // self._groups
        for group in code.range(0, self._groups):
            members, total = sums + group * size, Variable(code.integer(0).to_float())
            for member in code.range(0, size):
                total.value += (members + member).scalar()
            for member in code.range(0, size):
                (members + member).store(total.value / (size * self._pixels).to_float())

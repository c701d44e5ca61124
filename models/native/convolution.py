"""Layers that convolve with native code, and the gradients of those that use `models.native.winograd`."""

from __future__ import annotations

from functools import cache
from itertools import product
from typing import Any

import torch
from torch import Tensor, nn

from models.common.blocks import LEAK, LeakyConv2d, ResidualBlockNoBN
from models.native import channelwise, moving, pointwise
from models.native.code import Array, Code, Index, Value, Variable
from models.native.routine import LANES, Routine, channels_last, inferring, supported, workspace
from models.native.winograd import ROWS, TILE, convolve

MIN_PIXELS, KERNELS_PER_PIXEL = 16 * 16, 64
"""Limits of the frames that repay the transform of the kernels, of which there are input channels times output channels."""

MAX_KERNELS = 512 * 512
"""Limits the memory of the transformed kernels, to 38 MB for 3x3."""

SHUFFLED = 32
"""Pixel shuffle is fused for multiples of so many channels: two vectors of the widest kind."""

BAND = 1024
"""Pixels whose share of the gradient of the weights is summed by one job."""


def use_native(network: nn.Module) -> None:
    """Let the convolutions of a network use native code wherever they can, in place. Its parameters stay as they are."""
    for module in network.modules():
        if type(module) is nn.Conv2d and _fits(module):
            module.__class__ = NativeConv2d
        elif type(module) is LeakyConv2d and _fits(module):
            module.__class__ = FusedLeakyConv2d
        elif type(module) is ResidualBlockNoBN and _fits(module.conv1):
            module.__class__ = FusedResidualBlock
        elif type(module) is nn.Conv2d and _is_pointwise(module):
            module.__class__ = PointwiseConv2d
            _load_inference()
        elif type(module) is nn.Conv2d and _is_depthwise(module):
            module.__class__ = DepthwiseConv2d
            _load_inference()
        elif type(module) is nn.PixelShuffle and module.upscale_factor <= moving.MAX_SCALE:
            module.__class__ = NativePixelShuffle
            _load_inference()


@cache
def _load_inference() -> None:
    """Load the routines without gradients. LLVM ends the process if memory runs out, so it should not run in the midst of a pass."""
    x = torch.zeros(1, 1, 1, 1, dtype=torch.float32, device="cpu")
    if supported(x):
        pointwise.convolve([x], x, None)
        for repeats in channelwise.REPEATS:
            channelwise.convolve(x, x.expand(repeats, 1, 3, 3), None)
        channelwise.max_pool(x, (1, 1))
        channelwise.moments(x)
        channelwise.gated(x, x)
        moving.shift(x, {(0, 0): [0]})
        moving.pixel_shuffle(x, 1)


def _is_pointwise(conv: nn.Conv2d) -> bool:
    plain = conv.kernel_size == conv.stride == (1, 1) and conv.padding == (0, 0) and conv.groups == 1
    return plain and max(conv.in_channels, conv.out_channels) <= pointwise.MAX_CHANNELS


def _is_depthwise(conv: nn.Conv2d) -> bool:
    plain = conv.stride == conv.dilation == conv.padding == (1, 1) and conv.kernel_size == (3, 3) and conv.padding_mode == "zeros"
    return plain and conv.groups == conv.in_channels and conv.out_channels // conv.groups in channelwise.REPEATS


def _fits(conv: nn.Conv2d) -> bool:
    plain = conv.stride == conv.dilation == (1, 1) and conv.groups == 1 and conv.padding_mode == "zeros"
    same = any(conv.kernel_size == (size, size) and conv.padding == (size // 2, size // 2) for size in TILE)
    return plain and same and conv.in_channels * conv.out_channels <= MAX_KERNELS


class NativeConv2d(nn.Conv2d):
    """A convolution that uses native code in float32 on a CPU, and PyTorch's operator otherwise."""

    def forward(self, x: Tensor, relu: bool = False, skip: Tensor | None = None) -> Tensor:
        """(N, C, H, W) to (N, K, H, W), followed by either a ReLU or the addition of `skip`, which is like the result."""
        if self.is_native(x):
            return _Convolution.apply(channels_last(x), self.weight, self.bias, skip, 0.0 if relu else 1.0, False)
        out = super().forward(x)
        return out.relu_() if relu else out if skip is None else skip + out

    def is_native(self, x: Tensor) -> bool:
        """Whether native code can convolve this input, and is faster."""
        if not supported(x, self.weight) or torch.is_autocast_enabled("cpu") or x.dim() != 4:
            return False
        _, channels, height, width = x.shape
        smallest = max(MIN_PIXELS, channels * self.out_channels // KERNELS_PER_PIXEL)
        return channels == self.weight.shape[1] and height * width >= smallest


class PointwiseConv2d(nn.Conv2d):
    """A 1x1 convolution that uses native code in float32 on a CPU while gradients are off, and PyTorch's operator otherwise."""

    def forward(self, x: Tensor) -> Tensor:
        return pointwise.convolve([x], self.weight, self.bias) if self.is_native(x) else super().forward(x)

    def is_native(self, *parts: Tensor) -> bool:
        """Whether native code can convolve the concatenated channels of these tensors, and is faster."""
        if not inferring(*parts, self.weight) or len(parts) > pointwise.MAX_PARTS:
            return False
        if any(part.dim() != 4 or len(part) != len(parts[0]) for part in parts):
            return False
        return sum(part.shape[1] for part in parts) == self.weight.shape[1] and parts[0].shape[3] >= ROWS


class DepthwiseConv2d(nn.Conv2d):
    """A depthwise 3x3 convolution that uses native code in float32 on a CPU while gradients are off, and PyTorch's operator otherwise."""

    def forward(self, x: Tensor) -> Tensor:
        if inferring(x, self.weight) and x.dim() == 4 and x.shape[1] == self.in_channels:
            return channelwise.convolve(x, self.weight, self.bias)
        return super().forward(x)


class NativePixelShuffle(nn.PixelShuffle):
    """Pixel shuffle that uses native code for RGB frames in float32 on a CPU while gradients are off, and PyTorch's operator otherwise."""

    def forward(self, x: Tensor) -> Tensor:
        if inferring(x) and x.dim() == 4 and x.shape[1] == 3 * self.upscale_factor**2:
            return moving.pixel_shuffle(x, self.upscale_factor)
        return super().forward(x)


class FusedLeakyConv2d(LeakyConv2d, NativeConv2d):
    """A convolution that applies the leaky ReLU and the pixel shuffle as it stores its results."""

    bias: Tensor

    def forward(self, x: Tensor) -> Tensor:  # type: ignore[override]
        if not self.is_native(x) or (self.shuffle and self.out_channels % SHUFFLED):
            return super().forward(x)
        weight, bias = self.weight, self.bias
        if self.shuffle:  # from the four pixels of each channel to the channels of each pixel
            weight, bias = (each.unflatten(0, (-1, 4)).transpose(0, 1).flatten(0, 1) for each in (weight, bias))
        return _Convolution.apply(channels_last(x), weight, bias, None, LEAK, self.shuffle)


class FusedResidualBlock(ResidualBlockNoBN):
    """A residual block whose convolutions apply the ReLU and the skip connection before they store their results."""

    def forward(self, x: Tensor) -> Tensor:
        return self.conv2(self.conv1(x, relu=True), skip=x)


class _Convolution(torch.autograd.Function):
    @staticmethod
    def forward(
        ctx: Any, x: Tensor, weight: Tensor, bias: Tensor | None, skip: Tensor | None, slope: float, shuffle: bool
    ) -> Tensor:
        out = convolve(x, weight, bias, skip=skip, slope=slope, shuffle=shuffle)
        ctx.save_for_backward(x, weight, out if slope < 1 else None)
        ctx.slope, ctx.shuffle = slope, shuffle
        return out

    @staticmethod
    def backward(ctx: Any, gradient: Tensor) -> tuple[Tensor | None, ...]:
        x, weight, rectified = ctx.saved_tensors
        needed, size = ctx.needs_input_grad, weight.shape[-1]
        gradient = channels_last(gradient)
        if rectified is not None:
            gradient = torch.ops.aten.leaky_relu_backward.default(gradient, rectified, ctx.slope, True)
        if ctx.shuffle:
            count, _, height, width = x.shape
            pairs = gradient.permute(0, 2, 3, 1).reshape(count, height, 2, width, -1)
            gradient = pairs.transpose(2, 3).flatten(3).permute(0, 3, 1, 2)
        if torch.is_grad_enabled():  # meta-learning differentiates the gradients, too
            of_x, of_weight, of_bias = torch.ops.aten.convolution_backward(
                gradient, x, weight, [len(weight)], [1, 1], [size // 2] * 2, [1, 1], False, [0, 0], 1, needed[:3]
            )
        else:
            of_x = convolve(gradient, weight, transposed=True) if needed[0] else None
            of_weight, of_bias = _parameter_gradients(x, gradient, size) if needed[1] or needed[2] else (None, None)
        return of_x, of_weight, of_bias if needed[2] else None, gradient if needed[3] else None, None, None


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

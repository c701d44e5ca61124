"""Layers that convolve with native code."""

from __future__ import annotations

from functools import cache

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from models.common.blocks import LEAK, LeakyConv2d, ResidualBlockNoBN
from models.native import channelwise, layouts, moving, pointwise, private_torch
from models.native.blocks import fused_version
from models.native.gradients import Convolution, ResidualBlock
from models.native.routine import channels_last, in_float32, inferring, supported
from models.native.winograd import ROWS, TILE

MIN_PIXELS, KERNELS_PER_PIXEL = 16 * 16, 64
"""Limits of the frames for which transforming the kernels pays off.

There are as many kernels as input channels times output channels.
"""

MIN_BATCHED_PIXELS = 8 * 8
"""In training, frames of so many pixels reach these limits together with their batch."""

MAX_KERNELS = 512 * 512
"""Limits the memory of the transformed kernels, to 38 MB for 3x3."""

SHUFFLED = 32
"""Pixel shuffle is fused for multiples of so many channels: two vectors of the widest kind."""


def use_native(network: nn.Module) -> None:
    """Swap a network's layers and blocks for versions that use native code, in place.

    Its parameters stay as they are.
    """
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
        elif faster := layouts.channels_last_version(module) or fused_version(type(module)):
            module.__class__ = faster


def has_hooks(layer: nn.Module) -> bool:
    """Whether a layer has hooks, so that it must be called and cannot be fused with others.

    Pruning, normalised weights and profilers work by hooks.
    """
    return bool(
        not private_torch.KNOWN
        or layer._forward_pre_hooks
        or layer._forward_hooks
        or layer._backward_pre_hooks
        or layer._backward_hooks
    )


@cache
def _load_inference() -> None:
    """Load the routines without gradients.

    LLVM ends the process if memory runs out, so it should not run in the midst of a pass.
    """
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
    plain = (
        conv.kernel_size == conv.stride == (1, 1) and conv.padding == (0, 0) and conv.groups == 1
    )
    return plain and max(conv.in_channels, conv.out_channels) <= pointwise.MAX_CHANNELS


def _is_depthwise(conv: nn.Conv2d) -> bool:
    plain = (
        conv.stride == conv.dilation == conv.padding == (1, 1)
        and conv.kernel_size == (3, 3)
        and conv.padding_mode == "zeros"
    )
    return (
        plain
        and conv.groups == conv.in_channels
        and conv.out_channels // conv.groups in channelwise.REPEATS
    )


def _fits(conv: nn.Conv2d) -> bool:
    plain = (
        conv.stride == conv.dilation == (1, 1) and conv.groups == 1 and conv.padding_mode == "zeros"
    )
    same = any(
        conv.kernel_size == (size, size) and conv.padding == (size // 2, size // 2) for size in TILE
    )
    return plain and same and conv.in_channels * conv.out_channels <= MAX_KERNELS


class NativeConv2d(nn.Conv2d):
    """A convolution that uses native code in float32 on a CPU, and PyTorch's operator otherwise."""

    def forward(self, x: Tensor, relu: bool = False, skip: Tensor | None = None) -> Tensor:
        """Convolve (N, C, H, W) to (N, K, H, W), then apply a ReLU or add `skip`.

        `skip` has the shape of the result.
        """
        if self.is_native(x):
            return Convolution.apply(
                channels_last(x), self.weight, self.bias, skip, 0.0 if relu else 1.0, False
            )
        out = super().forward(x)
        return out.relu_() if relu else out if skip is None else skip + out

    def is_native(self, x: Tensor) -> bool:
        """Whether native code can convolve this input, and is faster."""
        weight = self.weight
        if not in_float32(x, weight) or x.dim() != 4:
            return False
        count, channels, height, width = x.shape
        pixels = height * width
        # Without gradients only the frame counts, so that its bits do not depend on its batch.
        if torch.is_grad_enabled() and pixels >= MIN_BATCHED_PIXELS:
            pixels *= count
        smallest = max(MIN_PIXELS, channels * self.out_channels // KERNELS_PER_PIXEL)
        return channels == weight.shape[1] and pixels >= smallest


class PointwiseConv2d(nn.Conv2d):
    """A 1x1 convolution that uses native code in float32 on a CPU while gradients are off.

    With gradients it is a linear layer there, whose result is channels-last for every input.
    Otherwise it uses PyTorch's operator.
    """

    def forward(self, x: Tensor) -> Tensor:
        if self.is_native(x):
            return pointwise.convolve([x], self.weight, self.bias)
        if torch.is_grad_enabled() and in_float32(x, self.weight) and x.dim() == 4:
            pixels = x.movedim(1, -1).contiguous()
            return F.linear(pixels, self.weight.flatten(1), self.bias).movedim(-1, 1)
        return super().forward(x)

    def is_native(self, *parts: Tensor) -> bool:
        """Whether native code can convolve these tensors' concatenated channels, and is faster."""
        if not inferring(*parts, self.weight) or len(parts) > pointwise.MAX_PARTS:
            return False
        if any(part.dim() != 4 or len(part) != len(parts[0]) for part in parts):
            return False
        return (
            sum(part.shape[1] for part in parts) == self.weight.shape[1]
            and parts[0].shape[3] >= ROWS
        )


class DepthwiseConv2d(nn.Conv2d):
    """A depthwise 3x3 convolution that uses native code where it can.

    That is in float32 on a CPU while gradients are off. Otherwise it uses PyTorch's operator.
    """

    def forward(self, x: Tensor) -> Tensor:
        if inferring(x, self.weight) and x.dim() == 4 and x.shape[1] == self.in_channels:
            return channelwise.convolve(x, self.weight, self.bias)
        return super().forward(x)


class NativePixelShuffle(nn.PixelShuffle):
    """Pixel shuffle that uses native code where it can.

    That is for RGB frames in float32 on a CPU while gradients are off. Otherwise it uses PyTorch's
    operator.
    """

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
            weight, bias = (
                each.unflatten(0, (-1, 4)).transpose(0, 1).flatten(0, 1) for each in (weight, bias)
            )
        return Convolution.apply(channels_last(x), weight, bias, None, LEAK, self.shuffle)


class FusedResidualBlock(ResidualBlockNoBN):
    """A residual block whose convolutions also apply its ReLU and its skip connection."""

    def forward(self, x: Tensor) -> Tensor:
        first, second = self.conv1, self.conv2
        if (
            isinstance(first, NativeConv2d)
            and first.is_native(x)
            and not (has_hooks(first) or has_hooks(second))
        ):
            return ResidualBlock.apply(
                channels_last(x), first.weight, first.bias, second.weight, second.bias
            )
        return second(first(x, relu=True), skip=x)

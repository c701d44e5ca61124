"""Layers that keep features channels-last on a CPU, by the operators that are fast for that.

PyTorch's own operators for them reorder the features, or have no vectors for few channels.
"""

from __future__ import annotations

import torch
from torch import Tensor, nn
from torch.nn import functional as F
from torch.overrides import has_torch_function

from models.native.normalising import (
    MAX_CHANNELS,
    MAX_VALUES,
    GroupNormalisation,
    LayerNormalisation,
)
from models.native.routine import in_float32, supported


def channels_last_version(layer: nn.Module) -> type[nn.Module] | None:
    """Return the class of this module that computes what `layer` does, if there is one."""
    if type(layer) is nn.GroupNorm and layer.affine and layer.bias is not None:
        return GroupNorm
    if type(layer) is nn.InstanceNorm2d and not (layer.affine or layer.track_running_stats):
        return InstanceNorm2d
    if type(layer) is nn.LayerNorm and layer.elementwise_affine and layer.bias is not None:
        return LayerNorm
    if type(layer) is nn.Conv1d and _is_along_first_axis(layer) and layer.kernel_size == (1,):
        return PointwiseConv1d
    if type(layer) is nn.Conv3d and _is_along_first_axis(layer):
        return TemporalConv3d
    if type(layer) is nn.Dropout and not layer.inplace:
        return Dropout
    return None


def _is_along_first_axis(conv: nn.Conv1d | nn.Conv3d) -> bool:
    """Whether a plain convolution keeps the size, and has neighbours only along its first axis."""
    same = tuple(size // 2 for size in conv.kernel_size)
    plain = {*conv.stride, *conv.dilation, conv.groups, *conv.kernel_size[1:]} == {1}
    return plain and conv.padding == same and conv.padding_mode == "zeros"


class PointwiseConv1d(nn.Conv1d):
    """A convolution of size 1, as a linear layer in float32 on a CPU."""

    def forward(self, x: Tensor) -> Tensor:
        if not in_float32(x, self.weight):
            return super().forward(x)
        return F.linear(x.mT, self.weight[..., 0], self.bias).mT


class TemporalConv3d(nn.Conv3d):
    """A convolution over time, as one of an image with a row per frame in float32 on a CPU."""

    def forward(self, x: Tensor) -> Tensor:
        if not in_float32(x, self.weight) or x.dim() != 5:
            return super().forward(x)
        image = x.movedim(1, -1).contiguous().flatten(2, 3).movedim(-1, 1)
        padding = self.kernel_size[0] // 2, 0
        out = F.conv2d(image, self.weight[..., 0], self.bias, padding=padding)
        return out.unflatten(3, x.shape[3:])


class GroupNorm(nn.GroupNorm):
    """Group normalisation that uses native code for small samples in float32 on a CPU."""

    def forward(self, x: Tensor) -> Tensor:
        # Tiles get the statistics of their frame from a mode that overrides `F.group_norm`.
        fits = _has_small_samples(x, self.num_channels) and supported(self.weight)
        if not fits or has_torch_function((x,)):
            return super().forward(x)
        return _normalise(x, self.weight, self.bias, self.num_groups, self.eps)


class InstanceNorm2d(nn.InstanceNorm2d):
    """Instance normalisation that uses native code for small samples in float32 on a CPU."""

    def forward(self, x: Tensor) -> Tensor:
        channels = self.num_features
        if not _has_small_samples(x, channels):
            return super().forward(x)
        return _normalise(x, x.new_ones(channels), x.new_zeros(channels), channels, self.eps)


def _has_small_samples(x: Tensor, channels: int) -> bool:
    fits = x.dim() > 3 and x.shape[1] == channels
    return fits and in_float32(x) and x.numel() <= len(x) * MAX_VALUES


def _normalise(x: Tensor, weight: Tensor, bias: Tensor, groups: int, eps: float) -> Tensor:
    last = x.movedim(1, -1).contiguous()
    out = GroupNormalisation.apply(last.flatten(1, -2), weight, bias, groups, eps)
    return out.view_as(last).movedim(-1, 1)


class LayerNorm(nn.LayerNorm):
    """Layer normalisation that uses native code for few channels in float32 on a CPU."""

    def forward(self, x: Tensor) -> Tensor:
        fits = x.shape[-1:] == self.normalized_shape and x.shape[-1] <= MAX_CHANNELS
        if not (fits and in_float32(x, self.weight)):
            return super().forward(x)
        pixels = x.contiguous().view(-1, x.shape[-1])
        return LayerNormalisation.apply(pixels, self.weight, self.bias, self.eps).view(x.shape)


class Dropout(nn.Dropout):
    """Dropout that drops the same values of clips (N, C, T, H, W) in every layout."""

    def forward(self, x: Tensor) -> Tensor:
        if x.dim() != 5 or not (self.training and supported(x)):
            return super().forward(x)
        factors = F.dropout(x.new_ones(x.shape), self.p)
        return x * torch.empty_like(x).copy_(factors)

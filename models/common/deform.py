"""Modulated deformable convolution (DCNv2).

Every tap of the kernel has an offset and a modulation at every pixel.

Source: Zhu et al., "Deformable ConvNets v2: More Deformable, Better Results", CVPR 2019, Eq. 1.
Parameter names match the published checkpoints of EDVR and BasicVSR++.
"""

from __future__ import annotations

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from models.common.blocks import LEAK, concatenate, full_precision
from models.common.near_base import OwnInitialisation
from models.common.zero_init import zero_init
from models.native import sampling
from models.native.routine import channels_last, supported

TAPS = 9
"""Taps of a 3x3 kernel."""

PREDICTED_CHANNELS = 3 * TAPS
"""Channels to predict per deformable group: two offsets and one modulation for every tap."""

BAND = 2**18
"""Number of values per frame and thread that `by_gather` samples at once without gradients.

So many stay in the cache.
"""


class ModulatedDeformConv(nn.Module, OwnInitialisation):
    """A 3x3 deformable convolution with given offsets and modulation.

    Args:
        inputs: channels of the input, (N, inputs, H, W).
        outputs: channels of the output, (N, outputs, H, W).
        groups: deformable groups: parts of the input channels with offsets of their own.

    Raises:
        ValueError: `groups` does not divide the input channels.
    """

    def __init__(self, inputs: int, outputs: int, groups: int) -> None:
        super().__init__()
        if inputs % groups:
            raise ValueError(
                f"{groups} deformable groups do not divide {inputs} channels: choose `groups` that do."
            )
        self.groups = groups
        self.weight = nn.Parameter(torch.empty(outputs, inputs, 3, 3))
        self.bias = nn.Parameter(torch.zeros(outputs))
        bound = (TAPS * inputs) ** -0.5
        nn.init.uniform_(self.weight, -bound, bound)

    def sample(self, x: Tensor, offset: Tensor, mask: Tensor) -> Tensor:
        """Apply the convolution.

        Computes in float32 or float64 even under autocast, because half precision cannot represent
        sub-pixel positions.

        Args:
            x: (N, inputs, H, W), zero outside the frame.
            offset: (N, groups * 9 * 2, H, W) in pixels. For every group and tap, in row-major
                order, the displacement (down, right) from the regular kernel position.
            mask: (N, groups * 9, H, W), the modulation of every tap.

        Returns:
            (N, outputs, H, W), of the dtype of `x`.
        """
        exact = torch.promote_types(x.dtype, torch.float32)
        tensors = [part.to(exact) for part in (x, offset, mask, self.weight, self.bias)]
        use_operator = (
            x.device.type != "cpu" or torch.compiler.is_exporting()
        )  # ONNX has the operator
        if x.is_cuda and not torch.compiler.is_exporting():
            # The operator's kernels ignore the current stream, so a CUDA graph would leave them out.
            convolve = by_grid
        elif use_operator:
            convolve = by_operator
        elif sampling.fits(*tensors, groups=self.groups):
            convolve = by_gather
        elif supported(*tensors) and x.shape[1] > self.groups * sampling.LANES // 2:
            convolve = by_padded_gather
        else:
            convolve = by_grid
        with full_precision(x.device):
            return convolve(*tensors).to(x.dtype)


def by_operator(x: Tensor, offset: Tensor, mask: Tensor, weight: Tensor, bias: Tensor) -> Tensor:
    """torchvision's operator. Arguments and result are those of `ModulatedDeformConv.sample`."""
    # Imported lazily: importing torchvision takes longer than most commands that do not need it.
    from torchvision.ops import deform_conv2d

    return deform_conv2d(x, offset, weight, bias, padding=1, mask=mask)


def by_gather(x: Tensor, offset: Tensor, mask: Tensor, weight: Tensor, bias: Tensor) -> Tensor:
    """Compute `by_operator` by native sampling and a matrix product; `sampling.fits` must hold."""
    _, inputs, height, width = x.shape
    x, kernel = channels_last(x), weight.permute(0, 2, 3, 1).flatten(1)

    def convolve(offset: Tensor, mask: Tensor, top: int) -> Tensor:
        return F.linear(
            sampling.sample(x, offset, mask, size=3, top=top).permute(0, 2, 3, 1), kernel, bias
        )

    if torch.is_grad_enabled():
        out = convolve(offset, mask, 0)
    else:
        rows = max(1, BAND // (TAPS * inputs * width)) * torch.get_num_threads()
        out = torch.cat(
            [
                *map(
                    convolve,
                    offset.split(rows, 2),
                    mask.split(rows, 2),
                    range(0, height, rows),
                    strict=False,
                )
            ],
            dim=1,
        )
    return out.permute(0, 3, 1, 2)


def by_padded_gather(
    x: Tensor, offset: Tensor, mask: Tensor, weight: Tensor, bias: Tensor
) -> Tensor:
    """Compute `by_gather` for groups of any size, which zeros fill up to whole vectors."""
    groups = mask.shape[1] // TAPS

    def padded(features: Tensor) -> Tensor:
        grouped = features.movedim(1, -1).unflatten(-1, (groups, -1))
        return F.pad(grouped, (0, -grouped.shape[-1] % sampling.LANES)).flatten(-2).movedim(-1, 1)

    return by_gather(padded(x), offset, mask, padded(weight), bias)


def by_grid(x: Tensor, offset: Tensor, mask: Tensor, weight: Tensor, bias: Tensor) -> Tensor:
    """Compute `by_operator` by `grid_sample`.

    On a CPU, its gradient takes a tenth of the time of the operator's.
    """
    count, inputs, height, width = x.shape
    groups = mask.shape[1] // TAPS
    columns = torch.arange(width, dtype=x.dtype, device=x.device)
    rows = torch.arange(height, dtype=x.dtype, device=x.device)[:, None]
    taps = torch.arange(3, dtype=x.dtype, device=x.device) - 1
    down, right = taps.repeat_interleave(3).view(TAPS, 1, 1), taps.repeat(3).view(TAPS, 1, 1)
    offsets = offset.reshape(count * groups, TAPS, 2, height, width)
    sample_y, sample_x = rows + down + offsets[:, :, 0], columns + right + offsets[:, :, 1]
    grid = torch.stack([(2 * sample_x + 1) / width - 1, (2 * sample_y + 1) / height - 1], dim=-1)
    grouped = x.reshape(count * groups, inputs // groups, height, width)
    samples = F.grid_sample(
        grouped, grid.view(count * groups, TAPS * height, width, 2), align_corners=False
    )
    modulated = samples.view(count, groups, inputs // groups, TAPS, -1) * mask.reshape(
        count, groups, 1, TAPS, -1
    )
    out = weight.flatten(1) @ modulated.view(count, inputs * TAPS, height * width)
    return out.view(count, -1, height, width) + bias[:, None, None]


class GuidedDeformConv(ModulatedDeformConv):
    """A deformable convolution that predicts its offsets and modulation from other features.

    One convolution predicts them (EDVR, CVPRW 2019, Eq. 2).

    Initially, all offsets are 0 and all modulations 1/2.

    Args:
        channels: width of the input, of the offset features and of the output, (N, channels, H, W).
        groups: see `ModulatedDeformConv`.
    """

    mean_offset: Tensor | None = None
    """Mean absolute offset in pixels in the last training pass.

    Offsets are unbounded, so training logs it to show divergence.
    """

    def __init__(self, channels: int, groups: int) -> None:
        super().__init__(channels, channels, groups)
        self.conv_offset = zero_init(nn.Conv2d(channels, PREDICTED_CHANNELS * groups, 3, padding=1))

    def initialise_near_base(self) -> None:
        """Keep the variance of the features. Weights are doubled, as modulations start at 1/2."""
        nn.init.kaiming_normal_(self.weight, a=LEAK).mul_(2)

    def forward(self, x: Tensor, offset_features: Tensor) -> Tensor:
        """Convolve `x` with offsets and modulation predicted from `offset_features`.

        Both inputs and the result are (N, channels, H, W).
        """
        offset, mask = split(self.conv_offset(offset_features))
        if self.training:
            self.mean_offset = offset.detach().abs().mean()
        return self.sample(x, offset, torch.sigmoid(mask))


class SecondOrderDeformAlignment(ModulatedDeformConv):
    """Aligns the features of the two previous frames with the current frame, guided by flow.

    The offsets of the deformable convolution are the optical flow plus a predicted residual
    (BasicVSR++, CVPR 2022, Sec. 3.2, Eq. 4 to 7).

    Initially, the residual offsets are 0 and all modulations 1/2.

    Args:
        channels: width of the features of one frame.
        groups: see `ModulatedDeformConv`. The first half samples the previous frame, the second
            half the frame before that.

    Raises:
        ValueError: `groups` is odd or does not divide `2 * channels`.
    """

    max_residual = 10.0
    """Maximum residual offset per axis, in pixels."""

    def __init__(self, channels: int, groups: int) -> None:
        if groups % 2:
            raise ValueError(
                f"{groups} deformable groups cannot be split between two frames: give an even number of `groups`."
            )
        super().__init__(2 * channels, channels, groups)
        self.conv_offset = nn.Sequential(
            nn.Conv2d(3 * channels + 4, channels, 3, padding=1),
            nn.LeakyReLU(LEAK, inplace=True),
            nn.Conv2d(channels, channels, 3, padding=1),
            nn.LeakyReLU(LEAK, inplace=True),
            nn.Conv2d(channels, channels, 3, padding=1),
            nn.LeakyReLU(LEAK, inplace=True),
            zero_init(nn.Conv2d(channels, PREDICTED_CHANNELS * groups, 3, padding=1)),
        )

    def forward(self, features: Tensor, condition: Tensor, flow1: Tensor, flow2: Tensor) -> Tensor:
        """Align the features of the two previous frames.

        Args:
            features: (N, 2 * channels, H, W), the features of the previous frame and of the frame
                before that, not warped.
            condition: (N, 3 * channels, H, W), the features of the previous frame warped by
                `flow1`, those of the current frame, and those of the frame before the previous one
                warped by `flow2`.
            flow1: (N, 2, H, W) in pixels, from the current frame to the previous one.
            flow2: (N, 2, H, W) in pixels, from the current frame to the one before that.

        Returns:
            (N, channels, H, W).
        """
        residual, mask = split(self.conv_offset(concatenate(condition, flow1, flow2)))
        # Flow is (right, down), offsets are (down, right).
        flows = torch.stack(
            [flow.flip(1).permute(0, 2, 3, 1) for flow in (flow1, flow2)], dim=3
        ).repeat(1, 1, 1, 1, TAPS)
        bounded = (
            torch.tanh(residual).permute(0, 2, 3, 1).unflatten(3, (2, self.groups // 2, 2 * TAPS))
        )
        offset = torch.add(flows[..., None, :], bounded, alpha=self.max_residual)
        return self.sample(features, offset.flatten(3).permute(0, 3, 1, 2), torch.sigmoid(mask))


def split(predicted: Tensor) -> tuple[Tensor, Tensor]:
    """Split predicted channels into offsets (two thirds) and modulation logits (one third)."""
    offsets, logits = predicted.split(predicted.shape[1] // 3 * 2, dim=1)
    return offsets, logits

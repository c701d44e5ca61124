"""Temporal network of Ada-VSR: doubles the frame rate.

It interpolates frames in time, and adds a predicted residual to them.

Source: Gupta et al., "Ada-VSR: Adaptive Video Super-Resolution with Meta-Learning", ACM MM 2021,
Sec. 3.1, Eq. 2. The paper does not specify the layers. The module "conv3d" uses those of Zuckerman
et al., "Across Scales and Across Dimensions: Temporal Super-Resolution Using Deep Internal
Learning", ECCV 2020, at half their width and without normalisation. The module "profile2d" applies
2D convolutions to space-time slices, which is closest to the paper's description.
"""

from __future__ import annotations

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from models.backbones.profiles import ProfileBlock, ReplicatedConv2d, along_slices
from models.common.blocks import leaky_relu
from models.common.interpolation import interpolate_frames, interpolation_lookahead
from models.common.registry import Network, check_positive, register, unknown_name

MODULES = ("conv3d", "profile2d")


@register("ada_tsr")
class AdaTSR(Network):
    """×2 temporal super-resolution, from T to 2T - 1 frames of the same size.

    Args:
        module: "conv3d" for 3D convolutions, or "profile2d" for 2D convolutions on x-t and y-t
            slices, averaged.
        channels: width of the features.
        blocks: for "conv3d", layers without temporal extent; for "profile2d", residual blocks.

    Raises:
        ValueError: an option has an invalid value.
    """

    time_scale = 2
    min_frames = 2
    pretrained = False
    """False, because Ada-VSR trains this part from random parameters, with its other parts."""

    def __init__(self, module: str = "conv3d", channels: int = 64, blocks: int = 5) -> None:
        super().__init__()
        check_positive("ada_tsr", channels=channels, blocks=blocks)
        if module not in MODULES:
            raise ValueError(unknown_name("module of ada_tsr", str(module), MODULES))
        self.residue = (
            Volume(channels, blocks) if module == "conv3d" else Profiles(channels, blocks)
        )
        self.lookahead = interpolation_lookahead(self.residue.reach)
        nn.init.zeros_(self.last.weight)  # the initial output is the interpolated clip
        nn.init.zeros_(self.last.bias)  # type: ignore[arg-type]

    @property
    def last(self) -> nn.Conv2d | nn.Conv3d:
        """The output layer."""
        return self.residue.last

    def forward(self, clip: Tensor) -> Tensor:
        """Double the frame rate of a clip of at least two frames.

        Takes (N, T, 3, H, W) RGB in [0, 1], and returns (N, 2T - 1, 3, H, W), not clamped.

        Raises:
            ValueError: the clip has a single frame.
        """
        self.check_length(clip)
        profile = interpolate_frames(clip)
        output: Tensor = self.residue(profile)
        return profile + output


class Volume(nn.Module):
    """Two space-time convolutions, `blocks` spatial ones and a final space-time one.

    At both ends of the clip, frames are repeated.
    """

    reach = 3

    def __init__(self, channels: int, blocks: int) -> None:
        super().__init__()
        layers = [ReplicatedConv3d(3, channels, 3), ReplicatedConv3d(channels, channels, 3)]
        layers += [ReplicatedConv3d(channels, channels, 1) for _ in range(blocks)]
        self.layers = nn.ModuleList(layers)
        self.last = ReplicatedConv3d(channels, 3, 3)

    def forward(self, clip: Tensor) -> Tensor:
        """Keeps the shape (N, T, 3, H, W)."""
        x = clip.transpose(1, 2)
        for layer in self.layers:
            x = leaky_relu(layer(x))
        return self.last(x).transpose(1, 2)


class ReplicatedConv3d(nn.Conv3d):
    """A 3D convolution of (N, C, T, H, W) with `frames` taps in time.

    Space is padded with zeros. Time is padded by repeating the first and last frame, so that a
    static clip stays static.
    """

    def __init__(self, inputs: int, outputs: int, frames: int) -> None:
        super().__init__(inputs, outputs, (frames, 3, 3), padding=(0, 1, 1))

    def forward(self, x: Tensor) -> Tensor:
        # With its taps in time as further channels, it is a 2D convolution, which is much faster.
        batch, _, length = x.shape[:3]
        taps = self.kernel_size[0]
        frames = x.permute(0, 2, 3, 4, 1)
        if reach := taps // 2:
            padded = torch.cat([*[frames[:, :1]] * reach, frames, *[frames[:, -1:]] * reach], 1)
            frames = torch.cat([padded[:, tap : tap + length] for tap in range(taps)], -1)
        stacked = frames.flatten(0, 1).permute(0, 3, 1, 2)
        kernel = self.weight.transpose(1, 2).flatten(1, 2)
        output = F.conv2d(stacked, kernel, self.bias, padding=1)
        return output.unflatten(0, (batch, length)).transpose(1, 2)


class Profiles(nn.Module):
    """One network on x-t slices and on y-t slices; the output is the mean of both."""

    def __init__(self, channels: int, blocks: int) -> None:
        super().__init__()
        self.first = ReplicatedConv2d(3, channels)
        self.body = nn.Sequential(*(ProfileBlock(channels) for _ in range(blocks)))
        self.last = ReplicatedConv2d(channels, 3)
        self.reach = 2 + 2 * blocks

    def forward(self, clip: Tensor) -> Tensor:
        """Keeps the shape (N, T, 3, H, W)."""
        return (
            along_slices(self._restore_slices, clip, 3)
            + along_slices(self._restore_slices, clip, 4)
        ) / 2

    def _restore_slices(self, slices: Tensor) -> Tensor:
        output: Tensor = self.last(self.body(leaky_relu(self.first(slices))))
        return output

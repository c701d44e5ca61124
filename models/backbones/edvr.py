"""EDVR: restores the centre frame of a window.

The neighbouring frames are first aligned with it by deformable convolutions.

Source: Wang et al., "EDVR: Video Restoration with Enhanced Deformable Convolutional Networks",
CVPRW 2019. Parameter names match the published checkpoints. The PreDeblur module is not
implemented.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from models.common.blocks import (
    LEAK,
    SubPixelNetwork,
    count_blocks,
    leaky_relu,
    pad_to_multiple,
    residual_blocks,
)
from models.common.deform import PREDICTED_CHANNELS, GuidedDeformConv
from models.common.near_base import OwnInitialisation
from models.common.priming import Primed, set_edges
from models.common.registry import Options, check_booleans, check_positive

MULTIPLE = 4
"""Frames are padded to multiples of this, so that the pyramid halves them exactly twice."""


MEDIUM = 64
"""Channels of EDVR-M. A wider network counts as EDVR-L."""


class PyramidAlignment(nn.Module):
    """Aligns a neighbour with the reference by deformable convolutions, from coarse to fine.

    This is PCD alignment without the cascade (Sec. 3.2, Eq. 3 and 4).

    Args:
        channels: width of the features.
        groups: deformable groups.
    """

    def __init__(self, channels: int, groups: int) -> None:
        super().__init__()

        def conv(inputs: int) -> nn.Conv2d:
            return nn.Conv2d(inputs, channels, 3, padding=1)

        self.offset_conv1 = nn.ModuleDict(
            {level: conv(2 * channels) for level in ("l3", "l2", "l1")}
        )
        self.offset_conv2 = nn.ModuleDict(
            {"l3": conv(channels), "l2": conv(2 * channels), "l1": conv(2 * channels)}
        )
        self.offset_conv3 = nn.ModuleDict({level: conv(channels) for level in ("l2", "l1")})
        self.dcn_pack = nn.ModuleDict(
            {level: GuidedDeformConv(channels, groups) for level in ("l3", "l2", "l1")}
        )
        self.feat_conv = nn.ModuleDict({level: conv(2 * channels) for level in ("l2", "l1")})

    def forward(self, neighbour: Sequence[Tensor], reference: Sequence[Tensor]) -> Tensor:
        """Align the features of a neighbour with those of the reference.

        Args:
            neighbour: three pyramid levels at full, half and quarter resolution,
                (N, channels, H, W) and smaller.
            reference: likewise.

        Returns:
            (N, channels, H, W).
        """
        offset_features = leaky_relu(
            self.offset_conv1["l3"](torch.cat([neighbour[2], reference[2]], dim=1))
        )
        offset_features = leaky_relu(self.offset_conv2["l3"](offset_features))
        aligned = leaky_relu(self.dcn_pack["l3"](neighbour[2], offset_features))
        for index, level in ((1, "l2"), (0, "l1")):
            # Offsets are in pixels, so they double with the resolution, and so do the features that
            # predict them.
            coarse_offsets = 2 * upsample_bilinear_x2(offset_features)
            coarse = upsample_bilinear_x2(aligned)
            offset_features = leaky_relu(
                self.offset_conv1[level](torch.cat([neighbour[index], reference[index]], dim=1))
            )
            offset_features = leaky_relu(
                self.offset_conv2[level](torch.cat([offset_features, coarse_offsets], dim=1))
            )
            offset_features = leaky_relu(self.offset_conv3[level](offset_features))
            aligned = self.dcn_pack[level](neighbour[index], offset_features)
            aligned = self.feat_conv[level](torch.cat([aligned, coarse], dim=1))
            if index:  # no activation at full resolution
                aligned = leaky_relu(aligned)
        return aligned


class PCDAlignment(PyramidAlignment):
    """Pyramid, cascading and deformable (PCD) alignment.

    It is `PyramidAlignment`, followed by a second alignment at full resolution.
    """

    def __init__(self, channels: int, groups: int) -> None:
        super().__init__(channels, groups)
        self.cas_offset_conv1 = nn.Conv2d(2 * channels, channels, 3, padding=1)
        self.cas_offset_conv2 = nn.Conv2d(channels, channels, 3, padding=1)
        self.cas_dcnpack = GuidedDeformConv(channels, groups)

    def forward(self, neighbour: Sequence[Tensor], reference: Sequence[Tensor]) -> Tensor:
        """See `PyramidAlignment`."""
        aligned = super().forward(neighbour, reference)
        offset_features = leaky_relu(
            self.cas_offset_conv1(torch.cat([aligned, reference[0]], dim=1))
        )
        offset_features = leaky_relu(self.cas_offset_conv2(offset_features))
        return leaky_relu(self.cas_dcnpack(aligned, offset_features))


class TSAFusion(nn.Module, OwnInitialisation):
    """Temporal and spatial attention (TSA) fusion of aligned frames (Sec. 3.3, Eq. 5 to 8).

    Args:
        channels: width of the features.
        frames: length of the window.
    """

    def __init__(self, channels: int, frames: int) -> None:
        super().__init__()
        self.temporal_attn1 = nn.Conv2d(channels, channels, 3, padding=1)
        self.temporal_attn2 = nn.Conv2d(channels, channels, 3, padding=1)
        self.feat_fusion = nn.Conv2d(frames * channels, channels, 1)
        self.spatial_attn1 = nn.Conv2d(frames * channels, channels, 1)
        self.spatial_attn2 = nn.Conv2d(2 * channels, channels, 1)
        self.spatial_attn3 = nn.Conv2d(channels, channels, 3, padding=1)
        self.spatial_attn4 = nn.Conv2d(channels, channels, 1)
        self.spatial_attn5 = nn.Conv2d(channels, channels, 3, padding=1)
        self.spatial_attn_l1 = nn.Conv2d(channels, channels, 1)
        self.spatial_attn_l2 = nn.Conv2d(2 * channels, channels, 3, padding=1)
        self.spatial_attn_l3 = nn.Conv2d(channels, channels, 3, padding=1)
        self.spatial_attn_add1 = nn.Conv2d(channels, channels, 1)
        self.spatial_attn_add2 = nn.Conv2d(channels, channels, 1)

    def initialise_near_base(self) -> None:
        """Let the fusion keep the variance of the features."""
        nn.init.kaiming_normal_(self.feat_fusion.weight, a=LEAK)
        nn.init.zeros_(self.feat_fusion.bias)  # type: ignore[arg-type]

    def forward(self, aligned: Tensor) -> Tensor:
        """Fuse (N, T, channels, H, W) to (N, channels, H, W). H and W are multiples of 4."""
        embedding = self.temporal_attn2(aligned.flatten(0, 1)).view_as(aligned)
        reference = self.temporal_attn1(aligned[:, aligned.shape[1] // 2])
        weights = torch.sigmoid((embedding * reference[:, None]).sum(dim=2, keepdim=True))
        weighted = (aligned * weights).flatten(1, 2)
        fused = leaky_relu(self.feat_fusion(weighted))

        attention = leaky_relu(self.spatial_attn1(weighted))
        attention = leaky_relu(self.spatial_attn2(pool_x2(attention)))
        coarse = leaky_relu(self.spatial_attn_l1(attention))
        coarse = leaky_relu(self.spatial_attn_l2(pool_x2(coarse)))
        coarse = upsample_bilinear_x2(leaky_relu(self.spatial_attn_l3(coarse)))
        attention = leaky_relu(self.spatial_attn3(attention)) + coarse
        attention = self.spatial_attn5(
            upsample_bilinear_x2(leaky_relu(self.spatial_attn4(attention)))
        )
        shift = self.spatial_attn_add2(leaky_relu(self.spatial_attn_add1(attention)))
        # The factor 2 starts the spatial attention near 1.
        return fused * torch.sigmoid(attention) * 2 + shift


class EDVRFeatures(nn.Module):
    """Features of the centre frame of a window: EDVR without its reconstruction.

    Args:
        channels: width of the features.
        frames: length of the window.
        extraction_blocks: residual blocks before the alignment.
        groups: deformable groups.
        tsa: whether TSA attention fuses the frames; otherwise a convolution does.
    """

    pretrained = True
    """True, because other networks start this part from pretrained parameters of EDVR."""

    def __init__(
        self, channels: int, frames: int, extraction_blocks: int, groups: int, tsa: bool
    ) -> None:
        super().__init__()
        self.conv_first = nn.Conv2d(3, channels, 3, padding=1)
        self.feature_extraction = residual_blocks(channels, extraction_blocks)
        self.conv_l2_1 = nn.Conv2d(channels, channels, 3, stride=2, padding=1)
        self.conv_l2_2 = nn.Conv2d(channels, channels, 3, padding=1)
        self.conv_l3_1 = nn.Conv2d(channels, channels, 3, stride=2, padding=1)
        self.conv_l3_2 = nn.Conv2d(channels, channels, 3, padding=1)
        self.pcd_align = PCDAlignment(channels, groups)
        self.fusion = (
            TSAFusion(channels, frames) if tsa else PlainFusion(frames * channels, channels, 1)
        )

    def forward(self, window: Tensor) -> Tensor:
        """Return the features (N, channels, H, W) of the centre frame of a window.

        The window is (N, frames, 3, H, W), RGB in [0, 1]. H and W are multiples of 4.
        """
        levels = self.pyramid(self.extract(window))
        return self.fuse(levels, [level[:, window.shape[1] // 2] for level in levels])

    def extract(self, window: Tensor) -> Tensor:
        """The features of every frame, (N, T, channels, H, W)."""
        return self.feature_extraction(leaky_relu(self.conv_first(window.flatten(0, 1)))).unflatten(
            0, window.shape[:2]
        )

    def pyramid(self, features: Tensor) -> list[Tensor]:
        """The feature pyramid: (N, T, channels, H, W) at full, half and quarter resolution."""
        half = leaky_relu(self.conv_l2_2(leaky_relu(self.conv_l2_1(features.flatten(0, 1)))))
        quarter = leaky_relu(self.conv_l3_2(leaky_relu(self.conv_l3_1(half))))
        return [features, *(level.unflatten(0, features.shape[:2]) for level in (half, quarter))]

    def fuse(self, levels: Sequence[Tensor], reference: Sequence[Tensor]) -> Tensor:
        """Align all frames with the reference and fuse them to (N, channels, H, W).

        Args:
            levels: feature pyramid of all frames, (N, T, channels, H, W) and smaller.
            reference: feature pyramid of the reference, (N, channels, H, W) and smaller.
        """
        # The centre frame is aligned with itself, as published.
        aligned = []
        for t in range(levels[0].shape[1]):
            neighbour = [level[:, t] for level in levels]
            aligned.append(self.pcd_align(neighbour, reference))
        return self.fusion(torch.stack(aligned, dim=1))


class PlainFusion(nn.Conv2d):
    """Fuses (N, T, channels, H, W) to (N, channels, H, W) by a 1x1 convolution."""

    def forward(self, aligned: Tensor) -> Tensor:
        return super().forward(aligned.flatten(1, 2))


class EDVR(EDVRFeatures, SubPixelNetwork, Primed):
    """×4 super-resolution of the centre frame of a window. The defaults are those of EDVR-M.

    Args:
        channels: width of the features.
        frames: length of the window, an odd number: 5 for REDS, 7 for Vimeo-90K.
        extraction_blocks: residual blocks before the alignment.
        reconstruction_blocks: residual blocks after the fusion.
        groups: deformable groups.
        tsa: whether TSA attention fuses the frames. The first training stage of the paper goes
            without.
        upsample_channels: width of the layers at the output resolution.
        base: how the LR frame is upsampled before the residual is added: "bilinear" as published,
            or "bicubic".

    Raises:
        ValueError: an option has an invalid value.
    """

    def __init__(
        self,
        channels: int = 64,
        frames: int = 5,
        extraction_blocks: int = 5,
        reconstruction_blocks: int = 10,
        groups: int = 8,
        tsa: bool = True,
        upsample_channels: int = 64,
        base: str = "bilinear",
    ) -> None:
        check_positive(self.name, channels=channels, frames=frames, groups=groups)
        check_positive(
            self.name,
            extraction_blocks=extraction_blocks,
            reconstruction_blocks=reconstruction_blocks,
        )
        if frames % 2 == 0:
            raise ValueError(
                f"option 'frames' of {self.name} is {frames}: give an odd number, so that the window has a centre frame."
            )
        check_booleans(self.name, tsa=tsa)
        super().__init__(channels, frames, extraction_blocks, groups, tsa)
        self.window = self.min_frames = frames
        self.lookahead = frames // 2
        self.reconstruction = residual_blocks(channels, reconstruction_blocks)
        self.add_upsampler(channels, upsample_channels, base)

    def prime(self) -> None:
        set_edges(self.conv_first.weight, gain=0.6)
        for layer in self.pcd_align.feat_conv.values():
            nn.init.dirac_(layer.get_parameter("weight"))
        for layer in self.pcd_align.modules():
            if isinstance(layer, GuidedDeformConv):
                nn.init.dirac_(layer.weight).mul_(2)  # the modulations start at 1/2

    def forward(self, clip: Tensor) -> Tensor:
        """Restore the centre frame.

        Args:
            clip: (N, frames, 3, H, W) RGB in [0, 1].

        Returns:
            (N, 3, 4H, 4W), not clamped.

        Raises:
            ValueError: the window has another length, or the frames are too small to be padded to
                multiples of 4.
        """
        window = self.pad(clip)
        return self.restore(self.reconstruction(super().forward(window)), window, clip)

    def pad(self, clip: Tensor) -> Tensor:
        """Check the length of the window and pad its sides to multiples of 4.

        Raises:
            ValueError: see `forward`.
        """
        if clip.shape[1] != self.window:
            raise ValueError(
                f"{self.name} restores windows of {self.window} frames but got {clip.shape[1]}: give {self.window}."
            )
        return pad_to_multiple(clip, MULTIPLE)

    def restore(self, features: Tensor, window: Tensor, clip: Tensor) -> Tensor:
        """Turn the features of the centre frame into the restored frame.

        The upsampled features are added to the upsampled frame, and the padding is cropped.
        """
        height, width = clip.shape[-2:]
        return self.upsample(features, window[:, window.shape[1] // 2])[
            ..., : 4 * height, : 4 * width
        ]


def feature_options(state: Mapping[str, Tensor], prefix: str = "") -> Options:
    """Infer the options of `EDVRFeatures` from the parameters whose names begin with `prefix`.

    Raises:
        KeyError: the parameters belong to another network.
    """
    first = state[f"{prefix}conv_first.weight"]
    tsa = f"{prefix}fusion.feat_fusion.weight" in state
    fusion = state[f"{prefix}fusion.feat_fusion.weight" if tsa else f"{prefix}fusion.weight"]
    return {
        "channels": first.shape[0],
        "frames": fusion.shape[1] // first.shape[0],
        "extraction_blocks": count_blocks(state, f"{prefix}feature_extraction."),
        "groups": state[f"{prefix}pcd_align.cas_dcnpack.conv_offset.weight"].shape[0]
        // PREDICTED_CHANNELS,
        "tsa": tsa,
    }


def options_of(state: Mapping[str, Tensor]) -> Options | None:
    """Infer the options of `EDVR`, see `Network.options_of`."""
    try:
        return {
            **feature_options(state),
            "reconstruction_blocks": count_blocks(state, "reconstruction."),
            "upsample_channels": state["conv_hr.weight"].shape[0],
        }
    except KeyError:
        return None


def upsample_bilinear_x2(x: Tensor) -> Tensor:
    """Bilinear upsampling of (N, C, H, W) to (N, C, 2H, 2W)."""
    return F.interpolate(x, scale_factor=2, mode="bilinear", align_corners=False)


def pool_x2(x: Tensor) -> Tensor:
    """Concatenate max pooling and average pooling of (N, C, H, W) to (N, 2C, H/2, W/2).

    H and W must be even.
    """
    return torch.cat(
        [F.max_pool2d(x, 3, stride=2, padding=1), F.avg_pool2d(x, 3, stride=2, padding=1)], dim=1
    )

"""BasicVSR: bidirectional recurrent propagation with flow-based feature alignment.

Source: Chan et al., "BasicVSR: The Search for Essential Components in Video Super-Resolution and
Beyond", CVPR 2021, Sec. 3. Parameter names match the published checkpoints.
"""

from __future__ import annotations

from collections.abc import Mapping

from torch import Tensor

from models.backbones.basicvsr import BasicVSRFeatures, feature_options
from models.backbones.recurrent import RecurrentNetwork
from models.common.blocks import upsampler_options
from models.common.registry import Options, register
from models.common.weights import basicsr, compared, measured, openmmlab


@register("basicvsr")
class BasicVSR(BasicVSRFeatures, RecurrentNetwork):
    """Super-resolution of whole clips, of any length and frame size.

    Args:
        channels: width of the propagated features.
        blocks: residual blocks per direction.
        upsample_channels: width of the layers at the output resolution.
        base: how the LR frames are upsampled before the residual is added: "bilinear" as published,
            or "bicubic".
        flow: "own" to estimate flow with an internal SPyNet, "dis" with dense inverse search, or
            "given" to take it as a prior.
        scale: 4 as published, 2, or 1 to restore without upscaling.

    Raises:
        ValueError: an option has an invalid value.
    """

    def __init__(
        self,
        channels: int = 64,
        blocks: int = 30,
        upsample_channels: int = 64,
        base: str = "bilinear",
        flow: str = "own",
        scale: int = 4,
    ) -> None:
        super().__init__(channels, blocks, flow)
        self.add_upsampler(channels, upsample_channels, base, scale)

    def forward(
        self, clip: Tensor, *, flow: Tensor | None = None, kept: range | None = None
    ) -> Tensor:
        """Restore a clip (N, T, 3, H, W) to (N, T, 3, sH, sW); see `RecurrentNetwork.forward`.

        Each step is shared with other methods, and the comments say where it is defined.
        """
        kept = kept or range(clip.shape[1])
        # Alignment: flow between neighbours, by SPyNet (backbones/recurrent.py).
        to_next, to_previous = self.flows(clip, flow)
        # Propagation: each direction warps its features to the next frame and refines them by
        # residual blocks. A 1x1 convolution aggregates both (backbones/basicvsr.py).
        features = self.features(clip, to_next, to_previous, kept)
        # Upsampling: pixel shuffle, added to the interpolated frame (common/blocks.py).
        return self.restore(features, clip, kept)

    stream = RecurrentNetwork.stream

    @staticmethod
    def options_of(state: Mapping[str, Tensor]) -> Options | None:
        # RealBasicVSR has the same parameters and a cleaning module.
        return None if "image_cleaning.1.weight" in state else BasicVSR.features_of(state)

    @staticmethod
    def features_of(state: Mapping[str, Tensor]) -> Options | None:
        """Infer the options from a checkpoint of BasicVSR, or of a network that extends it.

        Returns None for any other checkpoint.
        """
        try:
            return {**feature_options(state), **upsampler_options(state)}
        except KeyError:
            return None


SOURCE = "mmagic, configs/basicvsr/README.md"

WEIGHTS = {
    "basicvsr_reds4": openmmlab(
        "basicvsr",
        "basicvsr_reds4_20120409-0e599677.pth",
        trained_on="reds/bi_x4",
        reported=measured(
            reds4__bi_x4=(31.4170, 0.8909),
            vimeo90k__bi_x4=(36.2848, 0.9395),
            vid4__bi_x4=(27.2694, 0.8318),
        ),
        source=SOURCE,
    ),
    "basicvsr_vimeo90k_bi": openmmlab(
        "basicvsr",
        "basicvsr_vimeo90k_bi_20210409-d2d8f760.pth",
        trained_on="vimeo90k/bi_x4",
        reported=measured(
            reds4__bi_x4=(30.3128, 0.8660),
            vimeo90k__bi_x4=(37.2026, 0.9434),
            vid4__bi_x4=(27.2755, 0.8248),
        ),
        source=SOURCE,
    ),
    "basicvsr_vimeo90k_bd": openmmlab(
        "basicvsr",
        "basicvsr_vimeo90k_bd_20210409-0154dd64.pth",
        trained_on="vimeo90k/bd_x4",
        reported=measured(
            udm10__bd_x4=(39.9953, 0.9695),
            vimeo90k__bd_x4=(37.5501, 0.9499),
            vid4__bd_x4=(27.9791, 0.8556),
        ),
        source=SOURCE,
    ),
    "basicvsr_reds4_basicsr": basicsr(
        "1wLWdz18lWf9Z7lomHPkdySZ-_GV2920p",
        "BasicVSR_REDS4-543c8261.pth",
        "543c826113a9efdc971572320a9e259833fc230f843d94f7ef7270c92b5ea4dc",
        trained_on="reds/bi_x4",
    ),
    "basicvsr_vimeo90k_bi_basicsr": basicsr(
        "1ykIu1jv5wo95Kca2TjlieJFxeV4VVfHP",
        "BasicVSR_Vimeo90K_BIx4-2a29695a.pth",
        "2a29695a2607a10db193234cae388a2b486862aacf636e0b6f8bc218a9cba401",
        trained_on="vimeo90k/bi_x4",
    ),
    "basicvsr_vimeo90k_bd_basicsr": basicsr(
        "1baaf4RSpzs_zcDAF_s2CyArrGvLgmXxW",
        "BasicVSR_Vimeo90K_BDx4-e9bf46eb.pth",
        "e9bf46ebb478abfc3002572ae67194f6b99fed5070262d75ec537f9b9df4477e",
        trained_on="vimeo90k/bd_x4",
    ),
} | compared(
    "basicvsr_compared",
    "bc320819614e4294450695804230e38ebc650eac9172063c6c436e717c6705bb",
    options={"base": "bicubic", "blocks": 6, "channels": 16, "flow": "dis", "upsample_channels": 8},
)
WEIGHTS |= compared(
    "basicvsr_compared_v2",
    "19073a2108b45f11205e7b6f9b1b3b530884cc0826dbbc23dcdf528a9b005f63",
    options={"base": "bicubic", "blocks": 3, "channels": 32, "flow": "dis", "upsample_channels": 8},
    window=10,
)

"""EDVR-M: the medium variant of EDVR. See `models.backbones.edvr`."""

from __future__ import annotations

from collections.abc import Mapping

from torch import Tensor

from models.backbones import edvr
from models.common.registry import Options, register
from models.common.weights import basicsr, compared, measured, openmmlab


@register("edvr_m")
class EDVRM(edvr.EDVR):
    """`models.backbones.edvr.EDVR` with its default width and depth."""

    @staticmethod
    def options_of(state: Mapping[str, Tensor]) -> Options | None:
        options = edvr.options_of(state)
        return options if options and options["channels"] <= edvr.MEDIUM else None


SOURCE = "mmagic, configs/edvr/README.md"

WEIGHTS = {
    # Published by the authors.
    "edvr_m_reds4": basicsr(
        "1dd6aFj-5w2v08VJTq5mS9OFsD-wALYD6",
        "EDVR_M_x4_SR_REDS_official-32075921.pth",
        trained_on="reds/bi_x4",
        reported=measured(reds4__bi_x4=(30.53, 0.8699)),
    ),
    "edvr_m_reds4_without_tsa": basicsr(
        "1C_WdN-NyNj-P7SOB5xIVuHl4EBOwd-Ny",
        "EDVR_M_woTSA_x4_SR_REDS_official-1edf645c.pth",
        trained_on="reds/bi_x4",
        options={"tsa": False},
        differs="the network has no TSA",
    ),
    # Retrained by mmagic.
    "edvr_m_reds4_mmagic": openmmlab(
        "edvr",
        "edvrm_x4_8x4_600k_reds_20210625-e29b71b5.pth",
        trained_on="reds/bi_x4",
        reported=measured(reds4__bi_x4=(30.4194, 0.8684)),
        source=SOURCE,
    ),
    "edvr_m_reds4_without_tsa_mmagic": openmmlab(
        "edvr",
        "edvrm_wotsa_x4_8x4_600k_reds_20200522-0570e567.pth",
        trained_on="reds/bi_x4",
        options={"tsa": False},
        differs="the network has no TSA",
        reported=measured(reds4__bi_x4=(30.3430, 0.8664)),
        source=SOURCE,
    ),
} | compared(
    "edvr_m_compared",
    "749230861af483fee5c25de1d6c5c7e80c765958ca6aa6431f101a1a86487287",
    options={
        "base": "bicubic",
        "channels": 16,
        "extraction_blocks": 1,
        "groups": 1,
        "reconstruction_blocks": 2,
        "upsample_channels": 8,
    },
)
WEIGHTS |= compared(
    "edvr_m_compared_v2",
    "346accfaa26b79dc16a2f745627c084b89b896149a466d98616bd7537cd6d595",
    options={**WEIGHTS["edvr_m_compared"].options, "channels": 24},
)

"""BasicVSR++ with dynamic context-guided upsampling, for any scale.

Source: Huang et al., "Arbitrary-Scale Video Super-Resolution Guided by Dynamic Context", AAAI 2024.
"""

from __future__ import annotations

from models.backbones.any_scale import AnyScaleNetwork
from models.backbones.basicvsr_plusplus import BasicVSRPlusPlusFeatures
from models.common.registry import register
from models.common.weights import compared, shipped
from models.heads.dcgu_version1 import choose_head


@register("basicvsr_plusplus_dcgu")
class BasicVSRPlusPlusDCGU(BasicVSRPlusPlusFeatures, AnyScaleNetwork):
    """Arbitrary-scale super-resolution with the recurrent features of BasicVSR++.

    Args:
        channels, blocks, outer_blocks, groups, flow, damping: see `BasicVSRPlusPlusFeatures`.
        hidden, neighbours, patch, context, points, gate, gps, range_filter, search, clip_cell: see
            `models.heads.dcgu.DCGU`.
        base: see `AnyScaleNetwork.add_head`.
        lps, tbfm: options of the first release. Either selects its head, see
            `models.heads.dcgu_version1`.

    Raises:
        ValueError: an option has an invalid value.
    """

    added_options = {"search": "product", "clip_cell": False, "damping": 1.0}
    adjustable = ("clip_cell", "damping")

    def __init__(
        self,
        channels: int = 64,
        blocks: int = 7,
        outer_blocks: int = 5,
        groups: int = 16,
        hidden: int = 256,
        neighbours: int = 25,
        patch: int = 4,
        context: str = "confidence",
        points: str = "searched",
        gate: bool = True,
        gps: bool = True,
        range_filter: str = "similarity",
        base: str = "bilinear",
        flow: str = "own",
        lps: bool | None = None,
        tbfm: bool | None = None,
        search: str = "product",
        clip_cell: bool = False,
        damping: float = 1.0,
    ) -> None:
        super().__init__(channels, blocks, outer_blocks, groups, flow, damping=damping)
        options = channels, hidden, neighbours, patch, context, points, gate, gps, range_filter
        self.add_head(choose_head(options, lps, tbfm, search, clip_cell), base)


_SMALL = {
    "channels": 16,
    "groups": 2,
    "hidden": 32,
    "neighbours": 9,
    "base": "bicubic",
    "flow": "dis",
}

WEIGHTS = (
    shipped(
        "basicvsr_plusplus_dcgu_collage",
        "3634dc4754704fe926dba509eeafc18d2c8f954df10c099ec9aca7a7f71d3a8f",
        "collage_short/any scale (1 to 4)",
        "docs/systems.md",
        options=_SMALL,
        window=5,
    )
    | shipped(
        "basicvsr_plusplus_dcgu_collage_v2",
        "4bc0fe1f542064f73b32ceedd8f1da9548b8443606ca82442512e60454f1edd6",
        "collage_short/any scale (1 to 4)",
        "docs/systems.md",
        options=_SMALL | {"search": "cosine", "clip_cell": True, "damping": 0.7},
    )
    | compared(
        "basicvsr_plusplus_dcgu_compared",
        "90ad80d1a9a53b7cd2fa6760526f8b87fc0199a882558d3fcf11dff70ad9575d",
        options={
            "base": "bicubic",
            "blocks": 1,
            "channels": 12,
            "clip_cell": True,
            "damping": 0.7,
            "flow": "dis",
            "groups": 2,
            "hidden": 16,
            "neighbours": 9,
            "outer_blocks": 1,
            "search": "cosine",
        },
    )
)
WEIGHTS |= compared(
    "basicvsr_plusplus_dcgu_compared_v2",
    "d3202d64a4db0c5c18d31218782d25a7aedc4b0602a002767547be5b48f6df1c",
    options={**WEIGHTS["basicvsr_plusplus_dcgu_compared"].options, "channels": 16, "hidden": 32},
)

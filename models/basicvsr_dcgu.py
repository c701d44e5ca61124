"""BasicVSR with dynamic context-guided upsampling, for any scale.

Source: Huang et al., "Arbitrary-Scale Video Super-Resolution Guided by Dynamic Context", AAAI 2024.
"""

from __future__ import annotations

from models.backbones.any_scale import AnyScaleNetwork
from models.backbones.basicvsr import BasicVSRFeatures
from models.common.registry import register
from models.heads.dcgu import DCGU
from models.heads.dcgu_version1 import DCGUVersion1


@register("basicvsr_dcgu")
class BasicVSRDCGU(BasicVSRFeatures, AnyScaleNetwork):
    """Arbitrary-scale super-resolution with the recurrent features of BasicVSR.

    Args:
        channels: width of the propagated features.
        blocks: residual blocks per direction.
        hidden, neighbours, patch, context, points, gate, gps, range_filter, search, clip_cell: see
            `models.heads.dcgu.DCGU`.
        base: how the LR frames are upsampled before the residual is added: "bilinear" or "bicubic".
        flow: "own" to estimate flow with an internal SPyNet, "dis" with dense inverse search, or
            "given" to take it as a prior.
        lps, tbfm: options of the first release. Either selects its head, see
            `models.heads.dcgu_version1`.

    Raises:
        ValueError: an option has an invalid value.
    """

    added_options = {"search": "product", "clip_cell": False}
    adjustable = ("clip_cell",)

    def __init__(
        self,
        channels: int = 64,
        blocks: int = 30,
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
    ) -> None:
        super().__init__(channels, blocks, flow)
        options = channels, hidden, neighbours, patch, context, points, gate, gps, range_filter
        if lps is None and tbfm is None:
            self.add_head(DCGU(*options, search, clip_cell), base)
        elif search == "product" and not clip_cell:
            self.add_head(DCGUVersion1(*options, lps, tbfm), base)
        else:
            raise ValueError(
                "options 'lps' and 'tbfm' of dcgu exclude 'search' and 'clip_cell': remove one pair."
            )

"""Lite for edited video of any length. See `models.backbones.lite`."""

from __future__ import annotations

from models.backbones.lite import LiteNetwork, SteadyPropagation
from models.common.registry import register
from models.common.weights import shipped

WEIGHTS = shipped(
    "lite_video",
    "6a7d3efa41bf13663ec036c1b898d3b0e289774dd21edbcaca374ee46dc4924c",
    "edited/video_x4",
    "docs/lite.md",
)


@register("lite_video")
class LiteVideo(LiteNetwork):
    """`LiteNetwork` with the `SteadyPropagation`."""

    propagation = SteadyPropagation
    pass_overlap = 4

    @property
    def pass_frames(self) -> int:
        """Fixed, so that the result does not depend on the machine's free memory."""
        return 60

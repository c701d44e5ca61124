"""Lite for edited video of any length. See `models.backbones.lite`."""

from __future__ import annotations

from models.backbones.lite import LiteNetwork, SteadyPropagation
from models.common.registry import register


@register("lite_video")
class LiteVideo(LiteNetwork):
    """`LiteNetwork` with the `SteadyPropagation`."""

    propagation = SteadyPropagation

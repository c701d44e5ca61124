"""DAP-64: online super-resolution with a deformable attention pyramid. See `models.backbones.dap`."""

from __future__ import annotations

from models.backbones.dap import DAP
from models.common.registry import register
from models.common.weights import compared, shipped


@register("dap_64")
class DAP64(DAP):
    """`models.backbones.dap.DAP` with the width of DAP-64."""


WEIGHTS = shipped(
    "dap_64_collage",
    "85de2ec8eb183627702ca83b06cd7cc7bbd0db661966e80123711db3a8f38f43",
    "collage_short/bi_x4",
    "docs/systems.md",
    options={"channels": 32, "encoder_channels": 16, "levels": 3, "base": "bicubic", "aided": True},
) | compared(
    "dap_64_compared",
    "ad584032594afa3fd0a107e5bee1a2b1721d0e185f43d3f82aa80a1727ffb34b",
    options={
        "aided": True,
        "base": "bicubic",
        "blocks": 2,
        "channels": 32,
        "encoder_channels": 8,
        "levels": 3,
    },
)
WEIGHTS |= compared(
    "dap_64_compared_v2",
    "82bb73c1e9bbc70856feabcb9bc71a092075192ff939eddba5531d83d991ffdd",
    options={
        "aided": True,
        "base": "bicubic",
        "blocks": 2,
        "channels": 48,
        "encoder_channels": 16,
        "levels": 2,
        "samples": 3,
    },
)

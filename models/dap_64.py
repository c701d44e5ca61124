"""DAP-64: online super-resolution with a deformable attention pyramid. See `models.backbones.dap`."""

from __future__ import annotations

from models.backbones.dap import DAP
from models.common.registry import register


@register("dap_64")
class DAP64(DAP):
    """`models.backbones.dap.DAP` with the width of DAP-64."""

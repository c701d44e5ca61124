"""DAP-128: online super-resolution with a deformable attention pyramid. See `models.backbones.dap`."""

from __future__ import annotations

from functools import partialmethod

from models.backbones.dap import DAP
from models.common.registry import register


@register("dap_128")
class DAP128(DAP):
    """`models.backbones.dap.DAP` with the width of DAP-128."""

    __init__ = partialmethod(DAP.__init__, channels=128)

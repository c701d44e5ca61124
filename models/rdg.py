"""RDG: online super-resolution guided by G-buffers. See `models.backbones.rdg`."""

from __future__ import annotations

from collections.abc import Mapping

from torch import Tensor

from models.backbones import rdg
from models.common.registry import Options, register


@register("rdg")
class RDG(rdg.RDG):
    """`models.backbones.rdg.RDG` with the width of RDG."""

    @staticmethod
    def options_of(state: Mapping[str, Tensor]) -> Options | None:
        options = rdg.options_of(state)
        return options if options and options["channels"] > rdg.SMALL else None

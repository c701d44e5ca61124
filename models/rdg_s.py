"""RDG-s: the small variant of RDG, guided by G-buffers. See `models.backbones.rdg`."""

from __future__ import annotations

from collections.abc import Mapping
from functools import partialmethod

from torch import Tensor

from models.backbones import rdg
from models.common.registry import Options, register
from models.common.weights import Published, compared, measured, shipped


@register("rdg_s")
class RDGS(rdg.RDG):
    """`models.backbones.rdg.RDG` with the width of RDG-s."""

    __init__ = partialmethod(rdg.RDG.__init__, channels=rdg.SMALL)

    @staticmethod
    def options_of(state: Mapping[str, Tensor]) -> Options | None:
        options = rdg.options_of(state)
        return options if options and options["channels"] <= rdg.SMALL else None


WEIGHTS = {
    "rdg_s_rdg": Published(
        "https://github.com/sunny2109/RDG/raw/c60c5f5976b25d1d11ee44f5e33625da45e3b778/pretrained_models/",
        "RDG_Small.pth",
        "83e5ca5720edfff78913640c27dc111b42917b1c5c246500e5e172f361f70555",
        "Apache-2.0",
        "sunny2109/RDG, README.md",
        trained_on="rdg/rendered",
        reported=measured(rdg__rendered=(29.37, 0.8421)),
    ),
    **shipped(
        "rdg_s_parallax",
        "eb8c255d5362a2de31fb63f46f175a59140c25cf9d48c21fb5662ad1c5d1fe30",
        "path_traced/rendered",
        "docs/systems.md",
        options={"variant": "paper", "base": "bicubic"},
    ),
} | compared(
    "rdg_s_compared",
    "df5c733eb4dd953f6325c49431221166b4db3eef511d17a265f0a0dbf6f163a7",
    options={"base": "bicubic", "channels": 8, "surfaces": False, "variant": "paper"},
    prior="dis",
)
WEIGHTS |= compared(
    "rdg_s_compared_v2",
    "de4f03d15696e7239bb91a62d3cb416602508e8b36df76d00d8d6260cfe82f67",
    options={"base": "bicubic", "surfaces": False, "variant": "paper"},
    prior="dis",
)

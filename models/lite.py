"""Lite as first released, for passes of a few frames. See `models.backbones.lite`."""

from __future__ import annotations

from models.backbones.lite import LiteNetwork
from models.common.registry import register
from models.common.weights import SHIPPED, Published


@register("lite")
class Lite(LiteNetwork):
    """`LiteNetwork` with the plain `Propagation`."""

    pass_overlap = 2

    @property
    def pass_frames(self) -> int:
        """Passes are short, because errors build up beyond `TRAINED_FRAMES`."""
        return 12


SOURCE = "docs/lite.md"

WEIGHTS = {
    "lite_clean": Published(
        SHIPPED,
        "lite_clean.safetensors",
        "1eeb96b2fea791c58c29ba44c2746a858d7ff1013156386963f3d221d52a59a4",
        "Apache-2.0",
        SOURCE,
        trained_on="collage/bi_x4",
    ),
    "lite_blind": Published(
        SHIPPED,
        "lite_blind.safetensors",
        "a15facf183ac90d81516a691bd97d1a4099ece3b20e3fa9350835ac756cd8e43",
        "Apache-2.0",
        SOURCE,
        trained_on="everyday/everyday_x4",
    ),
}

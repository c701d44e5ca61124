"""MPEG-4 part 2 compression; see `codec`."""

from __future__ import annotations

from typing import Literal

from pydantic import PositiveFloat

from pipelines.degradations.steps.codec import Codec
from pipelines.params.degradations import Positive


class Mpeg4(Codec):
    """MPEG-4 part 2 compression. `bit_rate` and `fps` are those of the step x264."""

    op: Literal["mpeg4"]
    bit_rate: Positive
    fps: PositiveFloat | None = None

    encoder = "mpeg4"

    def compression(self, pixels: float) -> tuple[str, float]:
        return "mpeg4 by bits", self.bits_level(pixels)

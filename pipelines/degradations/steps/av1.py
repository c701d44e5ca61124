"""AV1 compression; see `codec`."""

from __future__ import annotations

from typing import Annotated, Literal

from pydantic import Field, PositiveFloat, PositiveInt

from pipelines.degradations.steps.codec import ConstantQuality
from pipelines.params.degradations import Positive, Range


class AV1(ConstantQuality):
    """AV1 compression by libaom, in one pass and 4:2:0.

    `crf` is from 0 to 63. `preset` is libaom's `cpu-used`, from 0, the slowest, to 6. The other
    keys are those of the step x264.
    """

    op: Literal["av1"]
    crf: int | Range | None = None
    bit_rate: Positive | None = None
    preset: Annotated[int, Field(ge=0, le=6)]
    fps: PositiveFloat | None = None
    gop: PositiveInt | None = None

    encoder = "libaom-av1"
    codec = "av1"
    crfs = range(64)
    usual = {"preset": 6}

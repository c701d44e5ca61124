"""VP9 compression; see `codec`."""

from __future__ import annotations

from typing import Annotated, Literal

from pydantic import Field, PositiveFloat, PositiveInt

from pipelines.degradations.steps.codec import ConstantQuality
from pipelines.params.degradations import Positive, Range


class VP9(ConstantQuality):
    """VP9 compression by libvpx, in one pass and 4:2:0.

    `crf` is from 0 to 63. `preset` is libvpx's `cpu-used`, from 0, the slowest, to 5. The other
    keys are those of the step x264.
    """

    op: Literal["vp9"]
    crf: int | Range | None = None
    bit_rate: Positive | None = None
    preset: Annotated[int, Field(ge=0, le=5)]
    fps: PositiveFloat | None = None
    gop: PositiveInt | None = None

    encoder = "libvpx-vp9"
    codec = "vp9"
    crfs = range(64)
    usual = {"preset": 4}

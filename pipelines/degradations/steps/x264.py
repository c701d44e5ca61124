"""H.264 compression; see `codec`."""

from __future__ import annotations

from typing import Annotated, Literal

from pydantic import Field, PositiveFloat, PositiveInt, model_validator

from pipelines.degradations.steps.codec import Codec
from pipelines.params.degradations import Positive


class X264(Codec):
    """H.264 compression by x264, with either a constant rate factor (`crf`) or a `bit_rate`.

    `bit_rate` is in bits per second. It applies to `fps` frames per second, by default the clip's
    own frame rate. `gop` is the maximum distance between key frames, by default that of x264.
    `pixel_format` is yuv420p by default.
    """

    op: Literal["x264"]
    crf: Annotated[int, Field(ge=0, le=51)] | None = None
    bit_rate: Positive | None = None
    preset: Literal[
        "ultrafast",
        "superfast",
        "veryfast",
        "faster",
        "fast",
        "medium",
        "slow",
        "slower",
        "veryslow",
    ]
    fps: PositiveFloat | None = None
    gop: PositiveInt | None = None
    pixel_format: Literal["yuv420p", "yuv422p", "yuv444p"] | None = None

    encoder = "libx264"

    @model_validator(mode="after")
    def _check(self) -> X264:
        if (self.crf is None) == (self.bit_rate is None):
            raise ValueError("set either crf or bit_rate")
        return self

    def compression(self, pixels: float) -> tuple[str, float]:
        return ("h264 by bits", self.bits_level(pixels)) if self.crf is None else ("crf", self.crf)

"""H.264 compression; see `codec`."""

from __future__ import annotations

from typing import Literal

from pydantic import PositiveFloat, PositiveInt

from pipelines.degradations.steps.codec import ConstantQuality
from pipelines.params.degradations import Positive, Range, middle

Preset = Literal[
    "ultrafast", "superfast", "veryfast", "faster", "fast", "medium", "slow", "slower", "veryslow"
]
"""The presets of x264 and x265."""


class X264(ConstantQuality):
    """H.264 compression by x264, with either a constant rate factor (`crf`) or a `bit_rate`.

    `crf` is from 0 to 51. `bit_rate` is in bits per second. It applies to `fps` frames per second,
    by default the clip's own frame rate. `gop` is the maximum distance between key frames, by
    default that of x264. `pixel_format` is yuv420p by default.
    """

    op: Literal["x264"]
    crf: int | Range | None = None
    bit_rate: Positive | None = None
    preset: Preset
    fps: PositiveFloat | None = None
    gop: PositiveInt | None = None
    pixel_format: Literal["yuv420p", "yuv422p", "yuv444p"] | None = None

    encoder = "libx264"
    codec = "h264"
    crfs = range(52)
    usual = {"preset": "medium"}

    def compression(self, pixels: float) -> tuple[str, float]:
        return super().compression(pixels) if self.crf is None else ("crf", middle(self.crf))

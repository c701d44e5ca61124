"""HEVC (H.265) compression; see `codec`."""

from __future__ import annotations

from typing import Literal

from pydantic import PositiveFloat, PositiveInt

from pipelines.degradations.steps.codec import ConstantQuality
from pipelines.degradations.steps.x264 import Preset
from pipelines.params.degradations import Positive, Range


class X265(ConstantQuality):
    """HEVC compression by x265, in 4:2:0.

    `crf` is from 0 to 51. The other keys are those of the step x264.
    """

    op: Literal["x265"]
    crf: int | Range | None = None
    bit_rate: Positive | None = None
    preset: Preset
    fps: PositiveFloat | None = None
    gop: PositiveInt | None = None

    encoder = "libx265"
    min_side = 16
    min_width = 50  # x265 corrupts the heap on narrower frames
    codec = "hevc"
    crfs = range(52)
    usual = {"preset": "medium"}

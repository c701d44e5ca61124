"""The strength of any compression on one scale: the CRF at which x264 loses as much luma PSNR.

The scales are straight lines, fitted on real clips by `benchmarks/quality/compression.py`
(docs/diagnose.md). Over the steps of a recipe, squared errors are assumed to add up, and to double
with every 6 of CRF.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Sequence
from typing import Any, NamedTuple, cast

import numpy as np

from pipelines import params
from pipelines.clips.video.quantisers import Stream
from pipelines.degradations.base import implementation, step_class
from pipelines.degradations.estimation.estimate import Estimate
from pipelines.degradations.steps.codec import ConstantQuality
from pipelines.degradations.steps.jpeg import jpeg_level

UNCODED = 10
"""The rate factor of x264 that stands for no compression: it leaves no visible loss."""

DOUBLE_ERROR = 6
"""The increase of the CRF that is assumed to double the squared error."""


class Scale(NamedTuple):
    """CRF = `slope` × level + `offset`, within `error` for nine of ten clips."""

    slope: float
    offset: float
    error: float

    def __call__(self, level: float) -> Estimate:
        value = self.slope * level + self.offset
        return Estimate(
            *(
                round(min(max(crf, 0.0), 51.0), 1)
                for crf in (value, value - self.error, value + self.error)
            )
        )


SCALES = {
    "hevc": Scale(0.915, -3.4, 2.9),
    "vp9": Scale(0.128, 10.2, 1.6),
    "av1": Scale(0.128, 9.8, 1.7),
    "mpeg2video": Scale(6.159, 2.6, 3.8),
    "mpeg4": Scale(6.395, 2.3, 3.0),
    "jpeg": Scale(4.4, -0.3, 4.0),
    "h264 by bits": Scale(-5.98, 11.2, 6.1),
    "mpeg4 by bits": Scale(-4.683, 20.1, 5.2),
    "hevc by bits": Scale(-5.13, 11.8, 6.2),
    "vp9 by bits": Scale(-4.945, 11.9, 5.3),
    "av1 by bits": Scale(-5.3, 9.3, 5.3),
    "mpeg2video by bits": Scale(-5.365, 19.3, 4.8),
    "hevc by crf": Scale(1.0, -1.6, 2.0),
    "vp9 by crf": Scale(0.502, 4.5, 1.6),
    "av1 by crf": Scale(0.522, 4.3, 2.9),
    "mpeg2video by crf": Scale(6.063, 8.9, 3.7),
}
"""The conversions to a CRF, by codec.

They take `level`; `jpeg` takes `jpeg_level`, those `by bits` the binary logarithm of the bits per
pixel, and those `by crf` the `level` of a step.
"""

_STEPS = {"hevc": "x265", "vp9": "vp9", "av1": "av1", "mpeg2video": "mpeg2"}
"""The steps with a constant quality by ffmpeg's name of their codec, except for x264."""

WITH_GRID = Estimate(34, 20, 50)
"""The CRF of frames that show a grid of blocks."""

_SAME_QUANTISERS = {
    "mpeg1video": "mpeg2video",
    "h263": "mpeg4",
    "flv1": "mpeg4",
    "msmpeg4v2": "mpeg4",
    "msmpeg4v3": "mpeg4",
}


def level(stream: Stream) -> float:
    """The typical quantiser of a stream: the average of the means over key frames and all frames.

    Key frames count more because the others are predicted from them. For MPEG-2 and MPEG-4, whose
    quantisers are step sizes, the result is the binary logarithm.
    """
    every = [quantiser for _, quantiser in stream.coded]
    middle = (
        float(
            np.mean([quantiser for key, quantiser in stream.coded if key] or every) + np.mean(every)
        )
        / 2
    )
    return middle if stream.codec in ("hevc", "vp9", "av1") else math.log2(max(middle, 1))


def of_stream(stream: Stream) -> Estimate | None:
    """The CRF of a stream of another codec than H.264; None if its quantisers are unknown."""
    scale = SCALES.get(_SAME_QUANTISERS.get(stream.codec, stream.codec))
    return scale(level(stream)) if scale and stream.coded else None


def step_like(codec: str | None, crf: float) -> dict[str, Any]:
    """The step of a recipe that compresses by this codec, as strongly as x264 at this CRF.

    `codec` is ffmpeg's name. Where no step has it with a constant quality, the step is x264.
    """
    codec = _SAME_QUANTISERS.get(codec or "", codec or "")
    op = _STEPS.get(codec, "x264")
    step = cast(type[ConstantQuality], step_class(op))
    slope, offset, _ = SCALES.get(f"{codec} by crf", Scale(1, 0, 0))
    own = min(step.crfs, key=lambda own: abs(slope * step.level(own) + offset - crf))
    return {"op": op, "crf": own, **step.usual}


def of_jpeg(quality: float) -> Estimate:
    """The CRF of JPEG at a quality of libjpeg."""
    return SCALES["jpeg"](jpeg_level(quality))


def together(factors: Iterable[float]) -> float:
    """The CRF of several compressions in a row, whose squared errors add up."""
    return DOUBLE_ERROR * math.log2(sum(2 ** (factor / DOUBLE_ERROR) for factor in factors))


def of_recipe(steps: Sequence[params.Step], size: tuple[int, int] | None = None) -> float | None:
    """The CRF of all steps of a recipe together; None if none compresses.

    A range counts by its middle and a choice by its mean. Downscaling averages the errors of
    earlier steps, and so reduces them by the ratio of the areas.

    Args:
        steps: the recipe.
        size: (height, width) of its LR frames, to convert bit rates; 180x320 by default.
    """
    height, width = size or (180, 320)
    side, _ = _follow(steps, 1.0, None, 1.0)
    _, factor = _follow(steps, 1.0, None, height * width / side**2)
    return None if factor is None else round(factor, 1)


def _follow(
    steps: Sequence[params.Step], side: float, factor: float | None, pixels: float
) -> tuple[float, float | None]:
    """Track the frame size and the accumulated CRF through some steps of a recipe.

    Args:
        steps: the steps.
        side: the frame side before them, as a fraction of the HR side.
        factor: the CRF before them; None for no compression.
        pixels: the number of pixels of an HR frame.

    Returns:
        `side` and `factor` after the steps.
    """
    for step in steps:
        if isinstance(step, params.Choice):
            ends = [
                (option.share, *_follow(option.steps, side, factor, pixels)) for option in step.of
            ]
            side = math.prod(end**share for share, end, _ in ends)
            compressed = any(crf is not None for *_, crf in ends)
            factor = None
            if compressed:
                factor = sum(share * (UNCODED if crf is None else crf) for share, _, crf in ends)
            continue
        if compression := implementation(step).compression(pixels * side**2):
            scale, strength = compression
            own = strength if scale == "crf" else SCALES[scale](strength).value
            factor = own if factor is None else together([factor, own])
        before, side = side, implementation(step).side_after(side)
        if factor is not None and side < before and not math.isclose(side, before):
            factor = max(0.0, factor + 2 * DOUBLE_ERROR * math.log2(side / before))
    return side, factor

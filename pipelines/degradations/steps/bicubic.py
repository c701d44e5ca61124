"""Bicubic downscaling as in MATLAB, the BI degradation of papers; see `pipelines.degradations.resize`."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TypedDict

import numpy as np
from torch import Tensor

from pipelines.degradations.entries import ClipState, Entry, Scale, make_entry
from pipelines.degradations.registry import register
from pipelines.degradations.resize import bicubic, reduced_size
from pipelines.degradations.streams import framewise
from pipelines.params.degradations import Bicubic, Range
from pipelines.support.errors import VSRError


class Values(TypedDict):
    scale: list[float]
    """[height, width]"""


def draw(step: Bicubic, generator: np.random.Generator, state: ClipState) -> list[Entry]:
    factors = _factors(step)
    state.sizes = [reduced_size(size, factors) for size in state.sizes]
    return [make_entry(step.op, [Values(scale=list(factors))])]


def apply(clip: Tensor, values: Sequence[Values]) -> Tensor:
    y, x = values[0]["scale"]
    return bicubic(clip, (y, x))


def scale(step: Bicubic, before: Scale) -> Scale:
    y, x = _factors(step)
    return before[0] * y, before[1] * x


def _factors(step: Bicubic) -> Scale:
    if isinstance(step.scale, Range):
        raise VSRError("only a training can draw the bicubic scale from a range: give the bicubic step one scale.")
    return step.scale if isinstance(step.scale, tuple) else (step.scale, step.scale)


register(Bicubic, draw, framewise(apply, integers=True), scale=scale)

"""Temporal subsampling: every `factor`-th frame, or the mean of a `window` of frames around it."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import TypedDict, cast

import numpy as np
import torch
from torch import Tensor

from pipelines.degradations.entries import ClipState, Entry, make_entry
from pipelines.degradations.registry import register
from pipelines.degradations.streams import Stream
from pipelines.params.degradations import Temporal
from pipelines.support.errors import VSRError


class Values(TypedDict):
    factor: int
    window: int


def draw(step: Temporal, generator: np.random.Generator, state: ClipState) -> list[Entry]:
    reach = step.window // 2
    centres = range(reach, state.count - reach, step.factor)
    if not centres:
        raise VSRError(f"a clip of {state.count} frames is shorter than the temporal window of {step.window}: use longer clips.")
    if len(set(state.sizes)) > 1:
        raise VSRError("a temporal step cannot average frames of different sizes: put a `fit` step before it.")
    state.sizes = [state.sizes[index] for index in centres]
    state.first += state.factor * reach
    state.factor *= step.factor
    state.fps /= step.factor
    return [make_entry(step.op, [Values(factor=step.factor, window=step.window)])]


def apply(entry: Entry, stream: Stream) -> Stream:
    values = cast(Values, entry)
    frames = _subsample(stream.frames(), values["factor"], values["window"])
    return replace(stream.with_frames(frames), start=stream.start // values["factor"])


def _subsample(frames: Iterator[Tensor], factor: int, length: int) -> Iterator[Tensor]:
    """The mean of every `factor`-th window of `length` frames; a window of one frame gives that frame unchanged."""
    window: list[Tensor] = []
    skip = 0
    for frame in frames:
        if skip:
            skip -= 1
            continue
        window.append(frame)
        if len(window) == length:
            if length == 1:
                yield frame
            else:
                yield torch.stack([each if each.is_floating_point() else each.double() for each in window]).mean(0)
            skip = max(0, factor - length)
            del window[:factor]


register(Temporal, draw, apply)

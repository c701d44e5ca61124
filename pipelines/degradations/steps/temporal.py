"""Temporal subsampling: every `factor`-th frame, or the mean of a `window` of frames around it."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import TYPE_CHECKING, Literal

from pydantic import PositiveInt

from pipelines.degradations.base import BaseStep
from pipelines.degradations.entries import ClipState, Entry
from pipelines.params.degradations import Odd
from pipelines.support.errors import VSRError

if TYPE_CHECKING:
    from numpy.random import Generator
    from torch import Tensor

    from pipelines.degradations.streams import Stream


class Temporal(BaseStep):
    """Keep every `factor`-th frame, averaged over a `window` of frames around it (1 for none)."""

    op: Literal["temporal"]
    factor: PositiveInt
    window: Odd

    def draw(self, generator: Generator, state: ClipState) -> list[Entry]:
        reach = self.window // 2
        centres = range(reach, state.count - reach, self.factor)
        if not centres:
            raise VSRError(
                f"a clip of {state.count} frames is shorter than the temporal window of "
                f"{self.window}: use longer clips."
            )
        if len(set(state.sizes)) > 1:
            raise VSRError(
                "a temporal step cannot average frames of different sizes: put a `fit` step before "
                "it."
            )
        state.sizes = [state.sizes[index] for index in centres]
        state.first += state.factor * reach
        state.factor *= self.factor
        state.fps /= self.factor
        return [self.model_dump()]

    @classmethod
    def apply_to_stream(cls, entry: Entry, stream: Stream) -> Stream:
        frames = _subsample(stream.frames(), entry["factor"], entry["window"])
        return replace(stream.with_frames(frames), start=stream.start // entry["factor"])

    def time_factor(self) -> int:
        return self.factor

    def frames_needed(self, count: int) -> int:
        return self.factor * (count - 1) + self.window


def _subsample(frames: Iterator[Tensor], factor: int, length: int) -> Iterator[Tensor]:
    """The mean of every `factor`-th window of `length` frames."""
    import torch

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
                yield torch.stack(
                    [each if each.is_floating_point() else each.double() for each in window]
                ).mean(0)
            skip = max(0, factor - length)
            del window[:factor]

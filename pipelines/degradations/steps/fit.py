"""Resizing to the LR size, whichever size the frames have. It is drawn as a `resize` entry."""

from __future__ import annotations

from typing import TYPE_CHECKING, Annotated, Literal

from pydantic import Field

from pipelines.degradations.base import BaseStep
from pipelines.degradations.entries import ClipState, Entry, Scale, choose, reduced_size
from pipelines.degradations.steps import resize
from pipelines.params.degradations import Mode
from pipelines.params.degradations import Scale as Factor

if TYPE_CHECKING:
    from numpy.random import Generator


class Fit(BaseStep):
    """Resize to the size of LR, HR / `scale`, with an interpolation mode drawn from `modes`."""

    op: Literal["fit"]
    scale: Factor
    modes: Annotated[list[Mode], Field(min_length=1)]

    def draw(self, generator: Generator, state: ClipState) -> list[Entry]:
        size = reduced_size(state.hr, (self.scale, self.scale))
        return [resize.entry_for(choose(self.modes, generator), [size] * state.count, state)]

    def scale_after(self, before: Scale) -> Scale:
        return self.scale, self.scale

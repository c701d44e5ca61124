"""Bicubic downscaling as in MATLAB, the BI degradation of papers; see `resize.bicubic`."""

from __future__ import annotations

from typing import TYPE_CHECKING, Literal

from pydantic import model_validator

from pipelines.degradations.base import BaseStep
from pipelines.degradations.entries import ClipState, Entry, Scale, make_entry, reduced_size
from pipelines.params.degradations import Range, middle
from pipelines.params.degradations import Scale as Factor
from pipelines.support.errors import VSRError

if TYPE_CHECKING:
    from numpy.random import Generator
    from torch import Tensor


class Bicubic(BaseStep):
    """Bicubic downsampling with antialiasing, MATLAB's `imresize(…, 1/scale, 'bicubic')`.

    `scale` is one number, or one each for height and width. Only a training that degrades in every
    step can have a range; it draws one scale per step for all clips.
    """

    op: Literal["bicubic"]
    scale: Factor | tuple[Factor, Factor] | Range

    any_size = True
    integers = True

    @model_validator(mode="after")
    def _check(self) -> Bicubic:
        if isinstance(self.scale, Range) and (self.scale.low < 1 or self.scale.walk):
            raise ValueError("a range of scales must start at 1 or above and have no walk")
        return self

    def draw(self, generator: Generator, state: ClipState) -> list[Entry]:
        factors = self._factors()
        state.sizes = [reduced_size(size, factors) for size in state.sizes]
        return [make_entry(self.op, [dict(scale=list(factors))])]

    @staticmethod
    def apply(clip: Tensor, values: list[Entry]) -> Tensor:
        from pipelines.degradations.resize import bicubic

        y, x = values[0]["scale"]
        return bicubic(clip, (y, x))

    def scale_after(self, before: Scale) -> Scale:
        y, x = self._factors()
        return before[0] * y, before[1] * x

    def scale_range(self) -> Range | None:
        return self.scale if isinstance(self.scale, Range) else None

    def side_after(self, side: float) -> float:
        return (
            side / middle(self.scale) if isinstance(self.scale, Range) else super().side_after(side)
        )

    def _factors(self) -> Scale:
        if isinstance(self.scale, Range):
            raise VSRError(
                "only a training can draw the bicubic scale from a range: give the bicubic step "
                "one scale."
            )
        return self.scale if isinstance(self.scale, tuple) else (self.scale, self.scale)

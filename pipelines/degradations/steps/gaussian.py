"""Isotropic Gaussian blur and decimation, the BD degradation of papers; see `filtering.bd`."""

from __future__ import annotations

from typing import TYPE_CHECKING, Literal

from pydantic import PositiveFloat, PositiveInt

from pipelines.degradations.base import BaseStep
from pipelines.degradations.entries import ClipState, Entry, Scale, lr_size

if TYPE_CHECKING:
    from numpy.random import Generator
    from torch import Tensor


class Gaussian(BaseStep):
    """Isotropic Gaussian blur, then decimation: the BD degradation of papers.

    With the `convention` `basicvsr`, an LR pixel is sampled at the centre of its block of HR
    pixels, with `duf` at the first pixel.
    """

    op: Literal["gaussian"]
    sigma: PositiveFloat
    scale: PositiveInt
    convention: Literal["basicvsr", "duf"]

    any_size = True

    def draw(self, generator: Generator, state: ClipState) -> list[Entry]:
        state.sizes = [lr_size(size, (self.scale, self.scale)) for size in state.sizes]
        return [self.model_dump()]

    @staticmethod
    def apply(clip: Tensor, values: list[Entry]) -> Tensor:
        from pipelines.degradations import filtering

        return filtering.bd(clip, values[0]["sigma"], values[0]["scale"], values[0]["convention"])

    def scale_after(self, before: Scale) -> Scale:
        return before[0] * self.scale, before[1] * self.scale

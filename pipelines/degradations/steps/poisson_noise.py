"""Poisson (shot) noise; see `noise.poisson`."""

from __future__ import annotations

from typing import TYPE_CHECKING, Literal

from pipelines.degradations.base import BaseStep
from pipelines.degradations.entries import ClipState, Entry, make_entry, per_frame
from pipelines.params.degradations import NotNegative, Share

if TYPE_CHECKING:
    from numpy.random import Generator
    from torch import Tensor


class PoissonNoise(BaseStep):
    """Poisson (shot) noise, multiplied by `scale`.

    `grey` is the probability of equal noise in all channels.

    """

    op: Literal["poisson_noise"]
    scale: NotNegative
    grey: Share

    adds_noise = True

    def draw(self, generator: Generator, state: ClipState) -> list[Entry]:
        scales = per_frame(self.scale, generator, state.count)
        grey, seed = bool(generator.random() < self.grey), int(generator.integers(2**63))
        return [make_entry(self.op, [dict(grey=grey, seed=seed, scale=scale) for scale in scales])]

    @staticmethod
    def apply(clip: Tensor, values: list[Entry]) -> Tensor:
        from pipelines.degradations import noise

        scales, frames = [value["scale"] for value in values], [value["frame"] for value in values]
        return noise.poisson(clip, scales, values[0]["grey"], values[0]["seed"], frames)

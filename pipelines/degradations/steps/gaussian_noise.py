"""Gaussian (sensor) noise; see `noise.gaussian`."""

from __future__ import annotations

from typing import TYPE_CHECKING, Literal

from pipelines.degradations.base import BaseStep
from pipelines.degradations.entries import ClipState, Entry, make_entry, per_frame
from pipelines.params.degradations import NotNegative, Share

if TYPE_CHECKING:
    from numpy.random import Generator
    from torch import Tensor


class GaussianNoise(BaseStep):
    """Gaussian noise with a standard deviation of `sigma` levels.

    `grey` is the probability of equal noise in all channels.
    """

    op: Literal["gaussian_noise"]
    sigma: NotNegative
    grey: Share

    adds_noise = True

    def draw(self, generator: Generator, state: ClipState) -> list[Entry]:
        sigmas = per_frame(self.sigma, generator, state.count)
        grey, seed = bool(generator.random() < self.grey), int(generator.integers(2**63))
        return [make_entry(self.op, [dict(grey=grey, seed=seed, sigma=sigma) for sigma in sigmas])]

    @staticmethod
    def apply(clip: Tensor, values: list[Entry]) -> Tensor:
        from pipelines.degradations import noise

        sigmas, frames = [value["sigma"] for value in values], [value["frame"] for value in values]
        return noise.gaussian(clip, sigmas, values[0]["grey"], values[0]["seed"], frames)

"""Anisotropic Gaussian blur and decimation; see `filtering.anisotropic`."""

from __future__ import annotations

from typing import TYPE_CHECKING, Literal

from pydantic import PositiveInt

from pipelines.degradations.base import BaseStep
from pipelines.degradations.entries import ClipState, Entry, Scale, lr_size, make_entry, per_frame
from pipelines.params.degradations import Drawn, Positive

if TYPE_CHECKING:
    from numpy.random import Generator
    from torch import Tensor


class Anisotropic(BaseStep):
    """Anisotropic Gaussian blur, drawn per clip, then decimation at the centres of HR blocks.

    `sigma_x` and `sigma_y` are the standard deviations along the kernel's axes, which are rotated
    by `theta` radians. `size` is the side length of the kernel.
    """

    op: Literal["anisotropic"]
    sigma_x: Positive
    sigma_y: Positive
    theta: Drawn
    size: PositiveInt
    scale: PositiveInt

    any_size = True

    def draw(self, generator: Generator, state: ClipState) -> list[Entry]:
        from pipelines.degradations import filtering

        state.sizes = [lr_size(size, (self.scale, self.scale)) for size in state.sizes]
        shapes = [
            per_frame(value, generator, state.count)
            for value in (self.sigma_x, self.sigma_y, self.theta)
        ]
        frames = []
        for sigma_x, sigma_y, theta in zip(*shapes, strict=True):
            kernel = filtering.block_kernel(self.size, sigma_x, sigma_y, theta, self.scale).tolist()
            frames.append(
                dict(
                    size=self.size,
                    scale=self.scale,
                    sigma_x=sigma_x,
                    sigma_y=sigma_y,
                    theta=theta,
                    kernel=kernel,
                )
            )
        return [make_entry(self.op, frames)]

    @staticmethod
    def apply(clip: Tensor, values: list[Entry]) -> Tensor:
        import torch

        from pipelines.degradations import filtering

        weights = torch.tensor([value["kernel"] for value in values], dtype=torch.float64)
        return filtering.anisotropic(clip, weights, values[0]["scale"])

    def scale_after(self, before: Scale) -> Scale:
        return before[0] * self.scale, before[1] * self.scale

"""Unsharp masking of HR frames, as in the training of Real-ESRGAN."""

from __future__ import annotations

from functools import lru_cache
from typing import TYPE_CHECKING, Annotated, Literal

from pydantic import Field, PositiveFloat

from pipelines.degradations.base import BaseStep
from pipelines.degradations.entries import ClipState, Entry
from pipelines.params.degradations import Odd

if TYPE_CHECKING:
    import torch
    from numpy.random import Generator
    from torch import Tensor


# Output rows or columns per matrix product: large enough to be fast, small enough to skip most
# zeros of the band matrix.
TILE = 48


class Sharpen(BaseStep):
    """Unsharp masking of HR frames.

    It adds `weight` times the difference from the blurred frame, where that exceeds `threshold`
    levels. `radius` is the side length of the blur kernel.
    """

    op: Literal["sharpen"]
    weight: PositiveFloat
    radius: Odd
    threshold: Annotated[float, Field(ge=0)]

    def draw(self, generator: Generator, state: ClipState) -> list[Entry]:
        return [self.model_dump()]

    @staticmethod
    def apply(clip: Tensor, values: list[Entry]) -> Tensor:
        return unsharp(clip, values[0]["weight"], values[0]["radius"], values[0]["threshold"])


def unsharp(clip: Tensor, weight: float, radius: int, threshold: float) -> Tensor:
    """Sharpen pixels that differ from the blurred frame by more than a threshold.

    With the blur B(x) of a frame x, the residual r = x - B(x) and the mask M = B([|r| >
    threshold]), the result is M * clip(x + weight * r, 0, 255) + (1 - M) * x. Computed in float64,
    per channel.

    Args:
        clip: (F, C, H, W) in 8-bit levels.
        weight: factor of the residual.
        radius: side length of the Gaussian kernel in pixels, odd (51 as published). As in OpenCV,
            its sigma is 0.15 * radius + 0.35, and borders are reflected without repeating the edge
            pixel.
        threshold: in levels.

    Returns:
        (F, C, H, W) of the clip's type.

    Raises:
        ValueError: the radius is not odd and above 0.
    """
    import torch

    if radius < 1 or radius % 2 == 0:
        raise ValueError(
            f"the radius of unsharp masking is {radius}: it is the side length of a kernel and has "
            "to be an odd number above 0."
        )
    down, across = (_bands(length, radius, clip.device) for length in clip.shape[-2:])

    def blur(plane: Tensor) -> Tensor:
        plane = torch.cat([band @ plane[rows] for rows, band in down])
        return torch.cat([plane[:, columns] @ band.T for columns, band in across], 1)

    def sharpened(plane: Tensor) -> Tensor:
        residual = plane - blur(plane)
        mask = blur((residual.abs() > threshold).double())
        return plane.lerp(plane.add(residual, alpha=weight).clamp_(0, 255), mask)

    # One plane at a time, in its own memory: it fits a CPU cache, and the last bits of a matrix
    # product may depend on its size and alignment.
    planes = (
        plane.double().clone(memory_format=torch.contiguous_format) for plane in clip.flatten(0, 1)
    )
    return torch.stack([sharpened(plane).to(clip.dtype) for plane in planes]).view(clip.shape)


@lru_cache(maxsize=8)
def _bands(length: int, side: int, device: torch.device) -> list[tuple[slice, Tensor]]:
    """Gaussian blur along an axis as a band matrix (length, length), with reflected borders.

    Returns:
        For every `TILE` rows of the matrix, the range of columns that are not all zero, and the
        matrix of these rows and columns.
    """
    import numpy as np
    import torch

    reach = side // 2
    offsets = np.arange(-reach, reach + 1)
    sigma = 0.15 * side + 0.35
    kernel = np.exp(-0.5 * (offsets / sigma) ** 2)
    kernel /= kernel.sum()
    period = max(2 * (length - 1), 1)
    bands = []
    for start in range(0, length, TILE):
        stop = min(start + TILE, length)
        first, last = max(start - reach, 0), min(stop + reach, length)
        pixels = (np.arange(start, stop)[:, None] + offsets) % period
        pixels = np.minimum(pixels, period - pixels) if length > 1 else np.zeros_like(pixels)
        band = np.zeros((stop - start, last - first))
        np.add.at(band, (np.arange(stop - start)[:, None], pixels - first), kernel)
        bands.append((slice(first, last), torch.from_numpy(band).to(device)))
    return bands

"""Anisotropic Gaussian blur and decimation; see `filtering.anisotropic`."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TypedDict

import numpy as np
import torch
from torch import Tensor

from pipelines.degradations import filtering
from pipelines.degradations.entries import ClipState, Entry, make_entry, per_frame
from pipelines.degradations.registry import register
from pipelines.degradations.resize import lr_size
from pipelines.degradations.streams import framewise
from pipelines.params.degradations import Anisotropic


class Values(TypedDict):
    size: int
    scale: int
    sigma_x: float
    sigma_y: float
    theta: float
    kernel: list[list[float]]
    """(size, size), from the other values."""


def draw(step: Anisotropic, generator: np.random.Generator, state: ClipState) -> list[Entry]:
    state.sizes = [lr_size(size, (step.scale, step.scale)) for size in state.sizes]
    shapes = [per_frame(value, generator, state.count) for value in (step.sigma_x, step.sigma_y, step.theta)]
    frames = []
    for sigma_x, sigma_y, theta in zip(*shapes, strict=True):
        kernel = filtering.block_kernel(step.size, sigma_x, sigma_y, theta, step.scale).tolist()
        frames.append(Values(size=step.size, scale=step.scale, sigma_x=sigma_x, sigma_y=sigma_y, theta=theta, kernel=kernel))
    return [make_entry(step.op, frames)]


def apply(clip: Tensor, values: Sequence[Values]) -> Tensor:
    weights = torch.tensor([value["kernel"] for value in values], dtype=torch.float64)
    return filtering.anisotropic(clip, weights, values[0]["scale"])


register(Anisotropic, draw, framewise(apply), scale=lambda step, before: (before[0] * step.scale, before[1] * step.scale))

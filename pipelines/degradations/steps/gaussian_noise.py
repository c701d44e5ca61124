"""Gaussian (sensor) noise; see `noise.gaussian`."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NotRequired, TypedDict

import numpy as np
from torch import Tensor

from pipelines.degradations import noise
from pipelines.degradations.entries import ClipState, Entry, make_entry, per_frame
from pipelines.degradations.registry import register
from pipelines.degradations.streams import framewise
from pipelines.params.degradations import GaussianNoise


class Values(TypedDict):
    grey: bool
    seed: int
    sigma: float
    frame: NotRequired[int]
    """Added by `entry_of_frame`."""


def draw(step: GaussianNoise, generator: np.random.Generator, state: ClipState) -> list[Entry]:
    sigmas = per_frame(step.sigma, generator, state.count)
    grey, seed = bool(generator.random() < step.grey), int(generator.integers(2**63))
    return [make_entry(step.op, [Values(grey=grey, seed=seed, sigma=sigma) for sigma in sigmas])]


def apply(clip: Tensor, values: Sequence[Values]) -> Tensor:
    sigmas, frames = [value["sigma"] for value in values], [value["frame"] for value in values]
    return noise.gaussian(clip, sigmas, values[0]["grey"], values[0]["seed"], frames)


register(GaussianNoise, draw, framewise(apply))

"""Poisson (shot) noise; see `noise.poisson`."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NotRequired, TypedDict

import numpy as np
from torch import Tensor

from pipelines.degradations import noise
from pipelines.degradations.entries import ClipState, Entry, make_entry, per_frame
from pipelines.degradations.registry import register
from pipelines.degradations.streams import framewise
from pipelines.params.degradations import PoissonNoise


class Values(TypedDict):
    grey: bool
    seed: int
    scale: float
    frame: NotRequired[int]
    """Added by `entry_of_frame`."""


def draw(step: PoissonNoise, generator: np.random.Generator, state: ClipState) -> list[Entry]:
    scales = per_frame(step.scale, generator, state.count)
    grey, seed = bool(generator.random() < step.grey), int(generator.integers(2**63))
    return [make_entry(step.op, [Values(grey=grey, seed=seed, scale=scale) for scale in scales])]


def apply(clip: Tensor, values: Sequence[Values]) -> Tensor:
    scales, frames = [value["scale"] for value in values], [value["frame"] for value in values]
    return noise.poisson(clip, scales, values[0]["grey"], values[0]["seed"], frames)


register(PoissonNoise, draw, framewise(apply))

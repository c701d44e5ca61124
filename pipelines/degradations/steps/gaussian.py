"""Isotropic Gaussian blur and decimation, the BD degradation of papers; see `filtering.bd`."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Literal, TypedDict

import numpy as np
from torch import Tensor

from pipelines.degradations import filtering
from pipelines.degradations.entries import ClipState, Entry, make_entry
from pipelines.degradations.registry import register
from pipelines.degradations.resize import lr_size
from pipelines.degradations.streams import framewise
from pipelines.params.degradations import Gaussian


class Values(TypedDict):
    sigma: float
    scale: int
    convention: Literal["basicvsr", "duf"]


def draw(step: Gaussian, generator: np.random.Generator, state: ClipState) -> list[Entry]:
    state.sizes = [lr_size(size, (step.scale, step.scale)) for size in state.sizes]
    return [make_entry(step.op, [Values(sigma=step.sigma, scale=step.scale, convention=step.convention)])]


def apply(clip: Tensor, values: Sequence[Values]) -> Tensor:
    return filtering.bd(clip, values[0]["sigma"], values[0]["scale"], values[0]["convention"])


register(Gaussian, draw, framewise(apply), scale=lambda step, before: (before[0] * step.scale, before[1] * step.scale))

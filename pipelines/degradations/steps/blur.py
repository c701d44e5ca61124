"""Blur by a kernel of random kind, size and shape, as in Real-ESRGAN (Wang et al., ICCVW 2021, section 3.1)."""

from __future__ import annotations

import math
from collections.abc import Sequence
from typing import NotRequired, TypedDict

import numpy as np
import torch
from torch import Tensor

from pipelines.degradations import filtering, kernels
from pipelines.degradations.entries import ClipState, Entry, choose, make_entry, per_frame, random_walk
from pipelines.degradations.registry import register
from pipelines.degradations.streams import framewise
from pipelines.params.degradations import Blur, Drawn, Kernel, Range


class Values(TypedDict):
    """The arguments of `kernels.make` that the kind needs."""

    kind: Kernel
    size: int
    sigma_x: NotRequired[float]
    sigma_y: NotRequired[float]
    theta: NotRequired[float]
    beta: NotRequired[float]
    cutoff: NotRequired[float]


def draw(step: Blur, generator: np.random.Generator, state: ClipState) -> list[Entry]:
    count = state.count
    kind = choose(list(step.shares), generator, list(step.shares.values()))
    size = step.smallest + 2 * int(generator.integers((step.largest - step.smallest) // 2 + 1))
    if kind == "sinc":
        default = Range(low=math.pi / (3 if size < 13 else 5), high=math.pi, walk=step.cutoff_walk)
        cutoffs = per_frame(default if step.cutoff is None else step.cutoff, generator, count)
        return [make_entry(step.op, [Values(kind=kind, size=size, cutoff=cutoff) for cutoff in cutoffs])]
    assert step.sigma is not None and step.theta is not None  # the schema checks that
    anisotropic = kind.endswith("aniso")
    sigmas_x = per_frame(step.sigma, generator, count)
    sigmas_y = per_frame(step.sigma, generator, count) if anisotropic else sigmas_x
    thetas = per_frame(step.theta, generator, count) if anisotropic else [0.0] * count
    frames = [
        Values(kind=kind, size=size, sigma_x=sigma_x, sigma_y=sigma_y, theta=theta)
        for sigma_x, sigma_y, theta in zip(sigmas_x, sigmas_y, thetas, strict=True)
    ]
    beta = {"generalized": step.beta_generalized, "plateau": step.beta_plateau}.get(kind.split("_")[0])
    if beta is not None:
        for frame, value in zip(frames, _betas(beta, generator, count), strict=True):
            frame["beta"] = value
    return [make_entry(step.op, frames)]


def _betas(beta: Drawn, generator: np.random.Generator, count: int) -> list[float]:
    """The shape parameter of every frame. From a range around 1, half of the clips start uniformly below 1 and half above,
    as in Real-ESRGAN."""
    if not isinstance(beta, Range) or not beta.low < 1 < beta.high:
        return per_frame(beta, generator, count)
    low, high = (beta.low, 1.0) if generator.random() < 0.5 else (1.0, beta.high)
    return random_walk(float(generator.uniform(low, high)), beta, generator, count)


def apply(clip: Tensor, values: Sequence[Values]) -> Tensor:
    return filtering.blur(clip, torch.stack([_kernel(value) for value in values]))


def _kernel(value: Values) -> Tensor:
    shape = value.get("sigma_x"), value.get("sigma_y"), value.get("theta"), value.get("beta"), value.get("cutoff")
    return kernels.make(value["kind"], value["size"], *shape)


register(Blur, draw, framewise(apply))

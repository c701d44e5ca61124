"""Blur by a random kernel, as in Real-ESRGAN (Wang et al., ICCVW 2021, section 3.1)."""

from __future__ import annotations

import math
from typing import TYPE_CHECKING, Annotated, Literal

from pydantic import Field, model_validator

from pipelines.degradations.base import BaseStep
from pipelines.degradations.entries import (
    ClipState,
    Entry,
    choose,
    make_entry,
    per_frame,
    random_walk,
)
from pipelines.params.degradations import Drawn, Kernel, Odd, Positive, Range, Shares

if TYPE_CHECKING:
    from numpy.random import Generator
    from torch import Tensor


class Blur(BaseStep):
    """Blur by a random kernel. Its kind is drawn with the probabilities `shares`.

    Its side length is odd, from `smallest` to `largest`. All kinds but `sinc` need `sigma`, for
    both axes, and `theta`, the rotation in radians. `beta_generalized` and `beta_plateau` are the
    shape parameters of the kinds with these names. `cutoff` is the cutoff frequency of `sinc` in
    radians per pixel. By default it is drawn from pi/3 to pi for side lengths below 13, and from
    pi/5 to pi for others, and changes by up to `cutoff_walk` per frame.
    """

    op: Literal["blur"]
    shares: Shares[Kernel]
    smallest: Odd
    largest: Odd
    sigma: Positive | None = None
    theta: Drawn | None = None
    beta_generalized: Positive | None = None
    beta_plateau: Positive | None = None
    cutoff: Positive | None = None
    cutoff_walk: Annotated[float, Field(ge=0)] = 0.0

    @model_validator(mode="after")
    def _check(self) -> Blur:
        if self.smallest > self.largest:
            raise ValueError("smallest must not be above largest")
        if self.cutoff is not None and self.cutoff_walk:
            raise ValueError(
                "cutoff_walk is for the default cutoff: set the walk of cutoff instead"
            )
        for kind, share in self.shares.items():
            needed = [] if kind == "sinc" or not share else ["sigma", "theta"]
            needed += [
                f"beta_{word}"
                for word in ("generalized", "plateau")
                if kind.startswith(word) and share
            ]
            for name in needed:
                if getattr(self, name) is None:
                    raise ValueError(f"kernels of kind {kind} need {name}")
        return self

    def draw(self, generator: Generator, state: ClipState) -> list[Entry]:
        count = state.count
        kind = choose(list(self.shares), generator, list(self.shares.values()))
        size = self.smallest + 2 * int(generator.integers((self.largest - self.smallest) // 2 + 1))
        if kind == "sinc":
            default = Range(
                low=math.pi / (3 if size < 13 else 5), high=math.pi, walk=self.cutoff_walk
            )
            cutoffs = per_frame(default if self.cutoff is None else self.cutoff, generator, count)
            return [
                make_entry(
                    self.op, [dict(kind=kind, size=size, cutoff=cutoff) for cutoff in cutoffs]
                )
            ]
        assert self.sigma is not None and self.theta is not None  # the schema checks that
        anisotropic = kind.endswith("aniso")
        sigmas_x = per_frame(self.sigma, generator, count)
        sigmas_y = per_frame(self.sigma, generator, count) if anisotropic else sigmas_x
        thetas = per_frame(self.theta, generator, count) if anisotropic else [0.0] * count
        frames = [
            dict(kind=kind, size=size, sigma_x=sigma_x, sigma_y=sigma_y, theta=theta)
            for sigma_x, sigma_y, theta in zip(sigmas_x, sigmas_y, thetas, strict=True)
        ]
        beta = {"generalized": self.beta_generalized, "plateau": self.beta_plateau}.get(
            kind.split("_")[0]
        )
        if beta is not None:
            for frame, value in zip(frames, _betas(beta, generator, count), strict=True):
                frame["beta"] = value
        return [make_entry(self.op, frames)]

    @staticmethod
    def apply(clip: Tensor, values: list[Entry]) -> Tensor:
        import torch

        from pipelines.degradations import filtering, kernels

        shape = "sigma_x", "sigma_y", "theta", "beta", "cutoff"
        weights = [
            kernels.make(value["kind"], value["size"], *map(value.get, shape)) for value in values
        ]
        return filtering.blur(clip, torch.stack(weights))


def _betas(beta: Drawn, generator: Generator, count: int) -> list[float]:
    """Draw the kernel's shape parameter for `count` frames.

    From a range around 1, half of the clips start below 1 and half above, as in Real-ESRGAN.
    """
    if not isinstance(beta, Range) or not beta.low < 1 < beta.high:
        return per_frame(beta, generator, count)
    first, last = (beta.low, 1.0) if generator.random() < 0.5 else (1.0, beta.high)
    return random_walk(float(generator.uniform(first, last)), beta, generator, count)

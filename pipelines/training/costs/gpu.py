"""Turns counted work into seconds on the GPU whose timings are in `gpu.yaml`.

    seconds = slowdown × (FLOP / rate of tensor cores + bytes / bandwidth)
              + kernels × seconds of a kernel
              + FLOP in plain float32 / its rate

The rates and the bandwidth are those of the data sheet. The slowdown and the seconds of a kernel are
fitted to the timings, by least squares of the relative errors. The last term has no slowdown,
because the time that a kernel loses is already in the first. Half precision halves the bytes.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import cache
from pathlib import Path
from statistics import geometric_mean

import numpy as np
import yaml

from pipelines import params
from pipelines.params.base import Strict
from pipelines.params.optimisation import TrainingPrecision
from pipelines.training.costs.work import HALF_PRECISIONS, Work

_SAM_SIDE = 1024


class Timing(Strict):
    """The measured `seconds` of some `work` in a `precision`.

    `step_of` is `METHOD.PROFILE` if the work is a training step. Otherwise `about` describes it.
    """

    step_of: str | None = None
    about: str | None = None
    precision: TrainingPrecision
    work: Work
    seconds: float


class TimedPrior(Strict):
    """The measured `seconds` of a prior for a frame, and the bytes of its `download`.

    Attributes:
        pixels: those of the frame as the network saw it.
        updates: RAFT's number of refinements.
    """

    seconds: float
    pixels: int
    updates: int = 1
    download: float

    def scaled(self, model: params.Sam | params.Raft, pixels: int) -> float:
        """The seconds for a frame of so many `pixels`, with the settings of `model`."""
        if isinstance(model, params.Sam):  # it resizes every frame to its own side
            return self.seconds * (model.side or _SAM_SIDE) ** 2 / self.pixels
        return self.seconds * pixels * model.enlarge**2 / self.pixels * model.updates / self.updates


class Gpu(Strict):
    """A GPU by its data sheet and our measurements. The comments of `gpu.yaml` explain the keys."""

    name: str
    memory: float
    bandwidth: float
    float32: float
    tf32: float
    half: float
    timings: list[Timing]
    priors: dict[str, TimedPrior]

    def seconds(self, work: Work, precision: TrainingPrecision) -> float:
        """Estimate the time of some work."""
        return self._predict(work, precision, self.timings)

    def correction(self, profile: str | None, precision: TrainingPrecision) -> float | None:
        """The measured over the estimated time of a step of `METHOD.PROFILE`; None if never timed."""
        ratios = [
            timing.seconds / self.seconds(timing.work, precision)
            for timing in self.timings
            if profile and (timing.step_of, timing.precision) == (profile, precision)
        ]
        return geometric_mean(ratios) if ratios else None

    def from_the_others(self, timing: Timing) -> float:
        """Estimate the seconds of one of the `timings` without it, and without others of its profile."""
        others = [each for each in self.timings if each is not timing]
        if timing.step_of:
            others = [each for each in others if each.step_of != timing.step_of]
        return self._predict(timing.work, timing.precision, others)

    def worst_factor(self) -> float:
        """The largest factor by which `from_the_others` misses a timing."""
        ratios = [self.from_the_others(timing) / timing.seconds for timing in self.timings]
        return max(*ratios, 1 / min(ratios))

    def _predict(
        self, work: Work, precision: TrainingPrecision, timings: Sequence[Timing]
    ) -> float:
        terms = np.array([self._terms(each.work, each.precision) for each in timings])
        terms /= np.array([[each.seconds] for each in timings])
        (slowdown, of_kernel), *_ = np.linalg.lstsq(terms[:, :2], 1 - terms[:, 2])
        ideal, kernels, in_float32 = self._terms(work, precision)
        # However the timings fall, no GPU is faster than its data sheet.
        return float(max(1, slowdown) * ideal + max(0, of_kernel) * kernels + in_float32)

    def _terms(self, work: Work, precision: TrainingPrecision) -> tuple[float, float, float]:
        """The seconds by the data sheet, the kernels, and the seconds of arithmetic in float32."""
        if precision in HALF_PRECISIONS:
            return work.flop / self.half + work.traffic / 2 / self.bandwidth, work.kernels, 0
        plain = {"float32": work.flop, "torch_default": work.products, "tf32": 0}[precision]
        ideal = work.flop / self.tf32 + work.traffic / self.bandwidth
        return ideal, work.kernels, plain / self.float32


@cache
def measured_gpu() -> Gpu:
    """The GPU that the project has timings of."""
    text = Path(__file__).with_suffix(".yaml").read_text(encoding="utf-8")
    return Gpu.model_validate(yaml.load(text, yaml.CSafeLoader))

"""The results of counting what a network asks of a GPU. Reading them does not import PyTorch."""

from __future__ import annotations

from dataclasses import astuple, dataclass, replace

from pydantic import BaseModel

from pipelines.params.optimisation import TrainingPrecision

HALF_PRECISIONS = ("bfloat16", "float16")


@dataclass(frozen=True)
class Work:
    """An amount of computation. Amounts can be added, and multiplied by a number.

    Attributes:
        convolutions: their FLOP. A multiplication and an addition count as two.
        products: the FLOP of matrix products and attention.
        traffic: the bytes that all operators read and write, in float32.
        kernels: the operators that compute or copy something, and so have to be launched.
    """

    convolutions: float = 0
    products: float = 0
    traffic: float = 0
    kernels: float = 0

    @property
    def flop(self) -> float:
        """All counted arithmetic."""
        return self.convolutions + self.products

    def __add__(self, other: Work) -> Work:
        return Work(*map(sum, zip(astuple(self), astuple(other), strict=True)))

    def __mul__(self, factor: float) -> Work:
        return Work(*(factor * each for each in astuple(self)))


class Sample(BaseModel):
    """The counts of a training step on one sample. All sizes are in bytes.

    Attributes:
        work: the forward and backward passes of all learners, with their losses.
        resident: the GPU memory that does not grow with the batch, with the allowance for CUDA.
        peak, half_peak: the GPU memory of the sample, in float32 and under autocast.
        weights: the file of the trained network.
        state: one checkpoint, without the best weights so far and those that are never trained.
        untrained: those weights, which are written once beside the checkpoints.
        parts: the frozen pretrained parts, which are downloaded and in no file of the workspace.
    """

    work: Work
    resident: int
    peak: int
    half_peak: int
    weights: int
    state: int
    untrained: int
    parts: int

    def step(self, batch: int, at_once: int) -> Work:
        """The work of a step on `batch` samples, of which `at_once` share their kernels."""
        return replace(self.work * batch, kernels=self.work.kernels * -(-batch // at_once))

    def checkpoint(self, keeps_best: bool) -> int:
        """The bytes of a checkpoint, which also has the best weights if the training keeps those."""
        return self.state + keeps_best * (self.weights - self.untrained)

    def memory(self, samples: int, precision: TrainingPrecision) -> int:
        """The GPU memory of a step that computes so many `samples` at a time."""
        return self.resident + samples * self._peak(precision)

    def fitting(self, memory: float, precision: TrainingPrecision) -> int:
        """How many samples fit at a time into a GPU with `memory` bytes; at least one."""
        return max(1, int((memory - self.resident) / max(1, self._peak(precision))))

    def _peak(self, precision: TrainingPrecision) -> int:
        return self.half_peak if precision in HALF_PRECISIONS else self.peak


class Clip(BaseModel):
    """The counts of running a network over a clip.

    Attributes:
        precision: the one in which a GPU will probably run it.
        stored: the bytes of the clip's latents, if those are the result.
    """

    work: Work
    precision: TrainingPrecision
    stored: int = 0


class Size(BaseModel):
    """The bytes of a network's `weights`."""

    weights: int

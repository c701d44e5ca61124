"""The base class of degradation steps, and the lookup of a step by its `op`."""

from __future__ import annotations

import math
from typing import TYPE_CHECKING, ClassVar

from pipelines.degradations.entries import ClipState, Entry, Scale
from pipelines.params.degradations import Step, step_classes
from pipelines.support.errors import unknown

if TYPE_CHECKING:
    from numpy.random import Generator
    from torch import Tensor

    from pipelines.degradations.streams import Stream


class BaseStep(Step):
    """A degradation step. A subclass defines a literal `op`, its fields, `draw` and `apply`.

    The other members have defaults for a step that keeps the size and the number of frames.
    """

    integers: ClassVar[bool] = False
    """Whether `apply` accepts uint8 frames. Otherwise they are converted to float64 first."""
    any_size: ClassVar[bool] = False
    """Whether a drawn entry also applies to frames of another size, as adaptation needs."""
    whole_clip: ClassVar[bool] = False
    """Whether an output frame can depend on all input frames, as with a video codec."""
    adds_noise: ClassVar[bool] = False
    """Whether the severity of a recipe with this step includes noise."""

    def draw(self, generator: Generator, state: ClipState) -> list[Entry]:
        """Draw all random values for one clip, and update `state` if its size or length changes."""
        raise NotImplementedError(f"the step {self.op} defines no `draw`")

    @staticmethod
    def apply(clip: Tensor, values: list[Entry]) -> Tensor:
        """Degrade frames (F, C, H, W) in 8-bit levels, given the drawn values of each frame.

        Each mapping of values also has the number of its frame within the clip, as `frame`.
        """
        raise NotImplementedError("a step must define `apply` or `apply_to_stream`")

    @classmethod
    def apply_to_stream(cls, entry: Entry, stream: Stream) -> Stream:
        """Degrade a streamed clip by `apply`. A step that combines frames overrides this."""
        from pipelines.degradations.streams import framewise

        return framewise(cls.apply, integers=cls.integers)(entry, stream)

    def check(self) -> None:
        """Raise a `VSRError` if this machine lacks a program that the step needs."""

    def scale_after(self, before: Scale) -> Scale:
        """The ratio of the HR size to the frame size after this step, given the ratio before it."""
        return before

    def time_factor(self) -> int:
        """The number of input frames from one output frame to the next."""
        return 1

    def frames_needed(self, count: int) -> int:
        """The number of input frames that gives `count` output frames."""
        return count

    def side_after(self, side: float) -> float:
        """For the severity: the typical frame side after this step, relative to the HR side."""
        return 1 / math.sqrt(math.prod(self.scale_after((1 / side, 1 / side))))

    def compression(self, pixels: float) -> tuple[str, float] | None:
        """For the severity: how strongly the step compresses frames that have `pixels` pixels.

        Returns:
            `("crf", the equivalent CRF of x264)`, or a key of `diagnosis.compression.SCALES` and a
            level on that scale. None if the step does not compress.
        """
        return None


def step_class(op: str) -> type[BaseStep]:
    """The class of the step with this `op`.

    Raises:
        VSRError: there is no such step, as in a manifest that a later release wrote.
    """
    classes = step_classes()
    if op not in classes:
        raise unknown("degradation step", op, classes)
    return classes[op]


def implementation(step: Step) -> BaseStep:
    """Narrow the type of a recipe's step that is no `Choice`. The schema knows it only as `Step`."""
    assert isinstance(step, BaseStep)
    return step

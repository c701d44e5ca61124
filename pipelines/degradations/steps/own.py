"""The step that runs a user's function or class; see docs/own-code.md.

This file has its schema and draws. `degradations/own_step.py` applies it to frames.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Literal, Self

from pydantic import ValidationError, model_validator

from pipelines.degradations.base import BaseStep
from pipelines.degradations.entries import (
    ClipState,
    Entry,
    Scale,
    make_entry,
    per_frame,
    reduced_size,
)
from pipelines.params.degradations import Range
from pipelines.params.degradations import Scale as Factor
from pipelines.params.own_code import OwnCode
from pipelines.support.errors import VSRError

if TYPE_CHECKING:
    from numpy.random import Generator

    from pipelines.degradations.streams import Stream

_TRIAL_FRAMES = 7
_TRIAL_SIZE = (48, 64)
"""The (height, width) to which `try_step` has a step downscale its frames."""


class OptionRange(Range):
    """A range for an option. With `integer`, each integer from `low` to `high` is equally likely."""

    integer: bool = False

    @model_validator(mode="after")
    def _check_integer(self) -> Self:
        if self.integer and (self.walk or not (self.low.is_integer() and self.high.is_integer())):
            raise ValueError("a range of integers needs integer ends, and has no `walk`")
        return self

    def draw(self, generator: Generator, count: int) -> list[float]:
        """Draw the option's value for each of `count` frames."""
        if self.integer:
            return [int(generator.integers(int(self.low), int(self.high), endpoint=True))] * count
        return per_frame(self, generator, count)


class OwnStep(BaseStep, OwnCode):
    """A function or class of your own, or of an installed package, as a step.

    It gets float32 RGB in [0, 1] on the CPU, and returns the same. An option that is written as
    `{low: 1, high: 3}` is drawn for every clip, and may have a `walk` or be `integer: true`.
    """

    op: Literal["own"]
    takes: Literal["frame", "clip"]
    """A `frame` is (1, 3, H, W); the frames of a clip come in order. A `clip` is (1, T, 3, H, W)."""
    scale: Factor = 1
    """The factor by which the code downscales frames."""

    trial = "pipelines.degradations.steps.own:try_step"
    whole_clip = True  # its state and its random draws continue from frame to frame
    adds_noise = True  # it may, so the severity has to estimate the noise

    @model_validator(mode="after")
    def _check_ranges(self) -> Self:
        for name, drawn in self.ranges().items():
            if drawn.walk and self.takes == "clip":
                raise ValueError(
                    f"the option {name!r} has a `walk`, but the code is called once per clip: "
                    "remove it, or set `takes: frame`"
                )
        return self

    def ranges(self) -> dict[str, OptionRange]:
        """The options that are ranges, by name. They are the mappings with `low` and `high`."""
        ranges = {}
        for name, value in sorted(self.options.items()):
            if isinstance(value, dict) and {"low", "high"} <= value.keys():
                ranges[name] = _parse_range(name, value)
        return ranges

    def draw(self, generator: Generator, state: ClipState) -> list[Entry]:
        if self.takes == "clip" and len(set(state.sizes)) > 1:
            raise VSRError(
                f"the step {self.code} takes a clip, but the frames before it differ in size: put "
                "a `fit` step before it, or set `takes: frame`."
            )
        ranges = self.ranges()
        settings = self.model_dump(mode="json", exclude={"op"}, exclude_none=True)
        for name in ranges:
            del settings["options"][name]
        settings["seed"] = int(generator.integers(2**63))
        draws = {name: each.draw(generator, state.count) for name, each in ranges.items()}
        frames = []
        for index in range(state.count):
            drawn = {name: values[index] for name, values in draws.items()}
            frames.append({**settings, "drawn": drawn})
        state.sizes = [reduced_size(size, (self.scale, self.scale)) for size in state.sizes]
        return [make_entry(self.op, frames)]

    @classmethod
    def apply_to_stream(cls, entry: Entry, stream: Stream) -> Stream:
        from pipelines.degradations import own_step

        return stream.with_frames(own_step.degrade_frames(cls, entry, stream.frames()))

    def scale_after(self, before: Scale) -> Scale:
        return before[0] * self.scale, before[1] * self.scale


def try_step(step: OwnStep, owner: object) -> None:
    """Degrade a short random clip by a step, for the stage `check`. Raises `VSRError` on a fault."""
    import numpy as np
    import torch

    from pipelines.degradations.own_step import degrade_frames

    height, width = (round(side * step.scale) for side in _TRIAL_SIZE)
    generator = np.random.default_rng(0)
    state = ClipState([(height, width)] * _TRIAL_FRAMES, fps=25, hr=(height, width))
    (entry,) = step.draw(generator, state)
    clip = generator.integers(0, 256, (_TRIAL_FRAMES, 3, height, width), np.uint8)
    list(degrade_frames(OwnStep, entry, iter(torch.from_numpy(clip))))


def _parse_range(name: str, value: dict[str, Any]) -> OptionRange:
    try:
        return OptionRange.model_validate(value)
    except ValidationError as error:
        fault = error.errors()[0]
        key = "".join(f"`{part}`: " for part in fault["loc"])
        reason = fault["msg"].removeprefix("Value error, ")
        raise ValueError(f"the option {name!r} is not a valid range ({key}{reason})") from None

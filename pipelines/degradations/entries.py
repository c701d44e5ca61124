"""Helpers for drawing a step: its JSON entry for the manifest, random values and frame sizes."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from pipelines.params.degradations import Drawn, Range
from pipelines.support.errors import VSRError

if TYPE_CHECKING:
    from numpy.random import Generator


Entry = dict[str, Any]
"""A step's `op` and drawn values. Values that differ between frames are lists under `frames`."""

Size = tuple[int, int]
"""(height, width) in pixels."""

Scale = tuple[float, float]
"""HR size / LR size as (height, width)."""


@dataclass
class ClipState:
    """A clip between two steps of a recipe. The draw of a step updates it."""

    sizes: list[Size]
    """The size of every frame."""
    fps: float
    hr: Size
    first: int = 0
    """The index of the HR frame that corresponds to frame 0."""
    factor: int = 1
    """HR frames from one frame to the next."""

    @property
    def count(self) -> int:
        """The number of frames."""
        return len(self.sizes)


def make_entry(op: str, frames: Sequence[Mapping[str, object]]) -> Entry:
    """Build an entry from one mapping of values per frame, or from a single one for all frames.

    A value that is equal in all frames is stored once.
    """
    columns = {key: [frame[key] for frame in frames] for key in frames[0]}
    varying = {
        key: column
        for key, column in columns.items()
        if any(value != column[0] for value in column)
    }
    equal = {key: value for key, value in frames[0].items() if key not in varying}
    return {"op": op, **equal, **({"frames": varying} if varying else {})}


def entry_of_frame(entry: Entry, frame: int) -> Entry:
    """An entry with the values of one frame, whose number it holds as `frame`."""
    varying = {key: values[frame] for key, values in entry.get("frames", {}).items()}
    return {
        **{key: value for key, value in entry.items() if key != "frames"},
        **varying,
        "frame": frame,
    }


def per_clip(value: Drawn, generator: Generator) -> float:
    """A constant as it is, or a value drawn uniformly from a range."""
    return (
        float(generator.uniform(value.low, value.high))
        if isinstance(value, Range)
        else float(value)
    )


def per_frame(value: Drawn, generator: Generator, count: int) -> list[float]:
    """One value for each of `count` frames: constant, or a random walk if the range has one."""
    start = per_clip(value, generator)
    return (
        random_walk(start, value, generator, count) if isinstance(value, Range) else [start] * count
    )


def random_walk(start: float, within: Range, generator: Generator, count: int) -> list[float]:
    """Values that change by up to `walk` from frame to frame and stay within the range."""
    if not within.walk:
        return [start] * count
    values = [start]
    for step in generator.uniform(-within.walk, within.walk, count - 1):
        values.append(float(min(max(values[-1] + step, within.low), within.high)))
    return values


def choose[T](
    options: Sequence[T], generator: Generator, shares: Sequence[float] | None = None
) -> T:
    """Draw one of the options, uniformly or with the probabilities `shares`."""
    # NumPy needs the sum to be closer to 1 than params.yaml does.
    exact = None if shares is None else [share / math.fsum(shares) for share in shares]
    return options[int(generator.choice(len(options), p=exact))]


def lr_size(size: tuple[int, int], scale: tuple[float, float]) -> tuple[int, int]:
    """The (height, width) of LR frames: `floor(HR / scale)`.

    Raises:
        VSRError: the result would have no pixels.
    """
    height, width = (_floor(side / factor) for side, factor in zip(size, scale, strict=True))
    return _check_size((height, width), size, scale)


def reduced_size(size: tuple[int, int], scale: tuple[float, float]) -> tuple[int, int]:
    """The (height, width) after downsampling a frame of any size.

    A side that is `round(n * scale)` for some n, as every side of a cropped HR frame is, gives n;
    any other side gives `floor(side / scale)`.

    Raises:
        VSRError: see `lr_size`.
    """
    sides = []
    for side, factor in zip(size, scale, strict=True):
        near = round(side / factor)
        sides.append(near if abs(near * factor - side) <= 0.5 else _floor(side / factor))
    height, width = sides
    return _check_size((height, width), size, scale)


def _floor(quotient: float) -> int:
    return math.floor(quotient + 1e-9)  # 3.3 / 1.1 is just below 3 in floating point


def _check_size(
    reduced: tuple[int, int], size: tuple[int, int], scale: tuple[float, float]
) -> tuple[int, int]:
    if min(reduced) < 1:
        raise VSRError(
            f"frames of {size[1]}x{size[0]} cannot be downscaled by {max(scale):g}: use a smaller "
            "scale or larger frames."
        )
    return reduced

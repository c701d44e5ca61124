"""Entries: what a step of a recipe does to one clip, as JSON, and the random values that they are made of."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, TypeVar

import numpy as np

from pipelines.params.degradations import Drawn, Range

T = TypeVar("T")

Entry = dict[str, Any]
"""`op` and the keys of `Values` in the module of that step. Those that change from frame to frame are lists under `frames`."""

Size = tuple[int, int]
"""(height, width) in pixels."""

Scale = tuple[float, float]
"""HR size / LR size as (height, width)."""


@dataclass
class ClipState:
    """A clip between two steps of a recipe. The draw of a step updates it."""

    sizes: list[Size]
    """Of every frame."""
    fps: float
    hr: Size
    first: int = 0
    """The HR frame that frame 0 lies on."""
    factor: int = 1
    """HR frames from one frame to the next."""

    @property
    def count(self) -> int:
        """The number of frames."""
        return len(self.sizes)


def make_entry(op: str, frames: Sequence[Mapping[str, object]]) -> Entry:
    """An entry from the values of every frame, or of one frame that stands for all. Equal values are stored once."""
    columns = {key: [frame[key] for frame in frames] for key in frames[0]}
    varying = {key: column for key, column in columns.items() if any(value != column[0] for value in column)}
    equal = {key: value for key, value in frames[0].items() if key not in varying}
    return {"op": op, **equal, **({"frames": varying} if varying else {})}


def entry_of_frame(entry: Entry, frame: int) -> Entry:
    """An entry with the values of one frame, whose number it holds as `frame`."""
    varying = {key: values[frame] for key, values in entry.get("frames", {}).items()}
    return {**{key: value for key, value in entry.items() if key != "frames"}, **varying, "frame": frame}


def per_clip(value: Drawn, generator: np.random.Generator) -> float:
    """A constant as it is, or a value drawn uniformly from a range."""
    return float(generator.uniform(value.low, value.high)) if isinstance(value, Range) else float(value)


def per_frame(value: Drawn, generator: np.random.Generator, count: int) -> list[float]:
    """One value for each of `count` frames: constant, or a random walk if the range has a `walk`."""
    start = per_clip(value, generator)
    return random_walk(start, value, generator, count) if isinstance(value, Range) else [start] * count


def random_walk(start: float, within: Range, generator: np.random.Generator, count: int) -> list[float]:
    """Values that change by up to `walk` from frame to frame and stay within the range."""
    if not within.walk:
        return [start] * count
    values = [start]
    for step in generator.uniform(-within.walk, within.walk, count - 1):
        values.append(float(np.clip(values[-1] + step, within.low, within.high)))
    return values


def choose(options: Sequence[T], generator: np.random.Generator, shares: Sequence[float] | None = None) -> T:
    """One of the options, by equal or given shares. NumPy needs their sum to be closer to 1 than params.yaml does."""
    exact = None if shares is None else [share / math.fsum(shares) for share in shares]
    return options[int(generator.choice(len(options), p=exact))]

"""Draws everything random in a recipe, before any pixel is touched.

`draw` turns the steps of a recipe into *entries*: JSON mappings that fully describe what happens to
one clip. Values that change from frame to frame are lists under the entry's key `frames`. The
manifest of the LR clips holds the entries, and they are all that is needed to reproduce a clip or
one of its frames.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterator, Sequence
from typing import TypedDict

import numpy as np

from pipelines import params
from pipelines.degradations.base import BaseStep, implementation
from pipelines.degradations.entries import (
    ClipState,
    Entry,
    Scale,
    Size,
    choose,
    lr_size,
)
from pipelines.support.errors import VSRError


class Time(TypedDict):
    """LR frame i lies on HR frame `first` + `factor` * i."""

    first: int
    factor: int


class DrawnRecipe(TypedDict):
    """Everything that a recipe does to one clip. Pairs are [height, width]."""

    scale: list[float]
    crop: list[int]
    """The top-left part of HR that is used."""
    size: list[int]
    """The size of the LR frames. `fps` and `count` are their rate and number."""
    fps: float
    count: int
    time: Time
    steps: list[Entry]


def rng(degradation: str, clip: str) -> np.random.Generator:
    """The random generator of a clip under a degradation. It is seeded by the two names alone."""
    digest = hashlib.sha256(f"{degradation}/{clip}".encode(errors="surrogateescape")).digest()
    return np.random.Generator(np.random.Philox(key=int.from_bytes(digest[:16])))


def all_steps(recipe: Sequence[params.Step]) -> Iterator[BaseStep]:
    """Every step of a recipe, including those in the options of its choices."""
    for step in recipe:
        if isinstance(step, params.Choice):
            yield from all_steps([inner for option in step.of for inner in option.steps])
        else:
            yield implementation(step)


def scale_of(recipe: params.Recipe, scale: Scale = (1.0, 1.0)) -> Scale:
    """The scale of a recipe, HR size / LR size, as (height, width).

    Args:
        recipe: the steps.
        scale: the scale of any preceding steps.

    Raises:
        VSRError: the scale depends on what is drawn.
    """
    for step in recipe:
        if isinstance(step, params.Choice):
            scales = {scale_of(option.steps, scale) for option in step.of if option.share}
            if len(scales) > 1:
                raise VSRError(
                    "the options of a choice have different scales: give them all the same scale."
                )
            scale = scales.pop()
        else:
            scale = implementation(step).scale_after(scale)
    return scale


def time_scale_of(recipe: params.Recipe) -> int:
    """The number of HR frames from one LR frame to the next.

    Raises:
        VSRError: it depends on what is drawn.
    """
    factor = 1
    for step in recipe:
        if isinstance(step, params.Choice):
            factors = {time_scale_of(option.steps) for option in step.of if option.share}
            if len(factors) > 1:
                raise VSRError(
                    "the options of a choice drop different frames: give their temporal steps the "
                    "same factor."
                )
            factor *= factors.pop()
        else:
            factor *= implementation(step).time_factor()
    return factor


def hr_frames_needed(recipe: params.Recipe, count: int) -> int:
    """The number of HR frames that always gives at least `count` LR frames, whatever is drawn."""
    for step in reversed(recipe):
        if isinstance(step, params.Choice):
            count = max(hr_frames_needed(option.steps, count) for option in step.of if option.share)
        else:
            count = implementation(step).frames_needed(count)
    return count


def crop_size(size: Size, scale: Scale) -> Size:
    """The (height, width) of the top-left part of HR that the LR frame covers: `round(LR * scale)`.

    Raises:
        VSRError: see `lr_size`.
    """
    height, width = (
        min(side, round(part * factor))
        for side, part, factor in zip(size, lr_size(size, scale), scale, strict=True)
    )
    return height, width


def draw(
    recipe: params.Recipe, generator: np.random.Generator, frames: int, size: Size, fps: float
) -> DrawnRecipe:
    """Draw what a recipe does to one clip.

    Args:
        recipe: the steps.
        generator: the source of random numbers, see `rng`.
        frames: the number of HR frames.
        size: (height, width) of HR.
        fps: frames per second of HR.

    Raises:
        VSRError: the frames are too small, too few, or end up in a size other than the recipe's
            scale gives.
    """
    scale = scale_of(recipe)
    target = lr_size(size, scale)
    crop = crop_size(size, scale)
    state = ClipState([crop] * frames, fps, crop)
    entries = _draw_steps(recipe, generator, state)
    sizes = set(state.sizes)
    if sizes != {target}:
        height, width = sorted(sizes)[0]
        raise VSRError(
            f"the recipe gives frames of {width}x{height}, but its scale gives "
            f"{target[1]}x{target[0]}: end it with a `fit` step."
        )
    return {
        "scale": list(scale),
        "crop": list(crop),
        "size": list(target),
        "fps": state.fps,
        "count": state.count,
        "time": {"first": state.first, "factor": state.factor},
        "steps": entries,
    }


def _draw_steps(
    steps: Sequence[params.Step], generator: np.random.Generator, state: ClipState
) -> list[Entry]:
    entries = []
    for step in steps:
        if isinstance(step, params.Choice):
            option = choose(step.of, generator, [option.share for option in step.of])
            entries += _draw_steps(option.steps, generator, state)
        else:
            entries += implementation(step).draw(generator, state)
    return entries

"""Degrades clips by a recipe: clips of a store, footage, and batches of a training.

The random values of a recipe are first drawn for a clip (`draw.py`), then the drawn recipe is
applied to its frames (`apply.py`). The manifest of the LR clips holds the drawn recipe, from which
a clip or one of its frames can be reproduced.
"""

from __future__ import annotations

import contextlib
import itertools
import warnings
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from fractions import Fraction
from functools import lru_cache
from pathlib import Path
from typing import Any, cast

import numpy as np
import torch
from torch import Tensor

from pipelines import params
from pipelines.clips.frame_batches import batches
from pipelines.clips.levels import quantise
from pipelines.clips.store import ClipAttributes, Frame, Store
from pipelines.degradations.apply import apply_entries
from pipelines.degradations.base import step_class
from pipelines.degradations.draw import DrawnRecipe, all_steps, crop_size, draw, rng
from pipelines.degradations.entries import Entry, entry_of_frame, lr_size
from pipelines.params.degradations import step_classes
from pipelines.support.errors import VSRError

Recorded = DrawnRecipe | Mapping[str, Any]
"""A drawn recipe, or the JSON of one as it is read from a manifest."""


def check(recipe: params.Recipe) -> None:
    """Check that this machine can run a recipe.

    Raises:
        VSRError: an encoder is missing; the message says how to install it.
    """
    for step in all_steps(recipe):
        step.check()


def degrade(
    recipe: params.Recipe,
    frames: Iterable[np.ndarray],
    *,
    degradation: str,
    clip: str,
    count: int,
    size: tuple[int, int],
    fps: Fraction | float,
) -> tuple[Iterator[np.ndarray], DrawnRecipe]:
    """Degrade a streamed clip.

    Args:
        recipe: the steps.
        frames: HR, (H, W, 3) uint8 RGB.
        degradation: the name of the degradation. It seeds the random values together with the name
            of the clip.
        clip: the name of the clip.
        count: the number of HR frames.
        size: (H, W) of HR.
        fps: frames per second of HR.

    Returns:
        The LR frames, (h, w, 3) uint8 RGB, and the drawn recipe. The entry of a codec holds its
        measurements as soon as the first LR frame has been read.

    Raises:
        VSRError: the recipe does not fit the size or length of the clip; raised before any frame is
            read.
    """
    drawn = draw(recipe, rng(degradation, clip), count, size, float(fps))
    return remake(drawn, frames), drawn


def hr_indices(drawn: Recorded) -> range:
    """The number of the HR frame that each LR frame corresponds to."""
    first, factor = drawn["time"]["first"], drawn["time"]["factor"]
    return range(first, first + factor * drawn["count"], factor)


def remake(drawn: Recorded, frames: Iterable[np.ndarray]) -> Iterator[np.ndarray]:
    """Apply a drawn recipe to HR frames (H, W, 3), uint8 RGB.

    The LR frames are the same to the bit every time. Computed in float64, one frame at a time; only
    codecs see more than one.
    """
    with contextlib.ExitStack() as stack:
        chunks = ([_crop_to_lr(frame, drawn)] for frame in frames)
        yield from map(
            quantise,
            itertools.chain.from_iterable(apply_entries(drawn["steps"], chunks, _pixels, stack)),
        )


def remake_frame(drawn: Recorded, frames: Sequence[np.ndarray], index: int) -> np.ndarray:
    """Reproduce one LR frame, (h, w, 3) uint8 RGB.

    Args:
        drawn: the drawn recipe.
        frames: all HR frames, (H, W, 3) uint8 RGB. Only those that the LR frame depends on are
            read; all, if the recipe has a codec.
        index: the number of the LR frame.
    """
    if any(step_class(entry["op"]).whole_clip for entry in drawn["steps"]):
        lr_frames = remake(drawn, (frames[number] for number in range(len(frames))))
        return next(itertools.islice(lr_frames, index, None))
    start, stop = index, index + 1
    for entry in reversed(drawn["steps"]):
        if entry["op"] == "temporal":
            start, stop = start * entry["factor"], (stop - 1) * entry["factor"] + entry["window"]
    with contextlib.ExitStack() as stack:
        chunks = ([_crop_to_lr(frames[number], drawn)] for number in range(start, stop))
        (frame,) = itertools.chain.from_iterable(
            apply_entries(drawn["steps"], chunks, _pixels, stack, start=start)
        )
    return quantise(frame)


def apply(drawn: DrawnRecipe, clip: Tensor) -> Tensor:
    """Apply a drawn recipe to an HR clip in memory, all frames at once, as in training.

    Args:
        drawn: the drawn recipe.
        clip: (T, C, H, W) in 8-bit levels, of a floating-point type, in which it is computed.
            Codecs and JPEG always run on the CPU.

    Returns:
        (t, C, h, w), rounded to 8-bit levels, on the clip's device and of its type. It is within
        one level of the result of `remake`. Below float64, codecs, JPEG and Poisson noise can
        differ by several levels, because they round their input.
    """
    height, width = drawn["crop"]

    def tensor(frame: np.ndarray) -> Tensor:
        return _pixels(frame).to(clip.device, clip.dtype)

    with contextlib.ExitStack() as stack:
        chunks = iter([list(clip[..., :height, :width].unbind())])
        frames = itertools.chain.from_iterable(
            apply_entries(drawn["steps"], chunks, tensor, stack, size=len(clip))
        )
        return torch.stack(list(frames)).add(0.5).floor().clamp(0, 255)


def spatial_steps(drawn: Recorded, size: tuple[int, int]) -> DrawnRecipe:
    """A drawn recipe without its temporal steps, for frames of another (H, W) `size`.

    Raises:
        VSRError: the recipe does more than downsample all frames by one kernel.
    """
    for entry in drawn["steps"]:
        if not (step_class(entry["op"]).any_size or entry["op"] == "temporal") or "frames" in entry:
            usable = [op for op, step in step_classes().items() if step.any_size]
            raise VSRError(
                f"the step {entry['op']} cannot be applied again to LR frames: use a degradation "
                f"of {', '.join(usable)} and temporal steps that are the same for all frames."
            )
    scale = drawn["scale"][0], drawn["scale"][1]
    steps = [entry for entry in drawn["steps"] if entry["op"] != "temporal"]
    return cast(
        DrawnRecipe,
        {
            **drawn,
            "crop": list(crop_size(size, scale)),
            "size": list(lr_size(size, scale)),
            "steps": steps,
        },
    )


def temporal_steps(drawn: DrawnRecipe, size: tuple[int, int]) -> DrawnRecipe:
    """Only the temporal steps of a drawn recipe, for frames of another (H, W) `size`."""
    steps = [entry for entry in drawn["steps"] if entry["op"] == "temporal"]
    return {**drawn, "scale": [1, 1], "crop": list(size), "size": list(size), "steps": steps}


def intermediate_frames(
    drawn: DrawnRecipe, frames: Sequence[np.ndarray], index: int
) -> list[tuple[Entry, np.ndarray]]:
    """One frame after every step of a drawn recipe, for a preview.

    Args:
        drawn: the drawn recipe.
        frames: the first HR frames of the clip, (H, W, 3) uint8 RGB; all are held in memory.
        index: the number of the frame.

    Returns:
        For every step, its entry with the values of that frame, and the frame after the step, (h,
        w, 3) uint8 RGB.
    """
    previews = []
    with contextlib.ExitStack() as stack:
        chunk = [_crop_to_lr(frame, drawn) for frame in frames]
        for entry in drawn["steps"]:
            chunk = list(
                itertools.chain.from_iterable(apply_entries([entry], iter([chunk]), _pixels, stack))
            )
            index = (
                min(index // entry["factor"], len(chunk) - 1)
                if entry["op"] == "temporal"
                else index
            )
            previews.append((entry_of_frame(entry, index), quantise(chunk[index])))
    return previews


def _pixels(frame: np.ndarray) -> Tensor:
    """A view of (H, W, C) uint8 as (C, H, W)."""
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", UserWarning)  # a store's frames are read-only
        return torch.from_numpy(frame).permute(2, 0, 1)


def _crop_to_lr(frame: np.ndarray, drawn: Recorded) -> Tensor:
    """The part of an HR frame that LR covers, as (C, H, W)."""
    height, width = drawn["crop"]
    return _pixels(frame)[:, :height, :width]


@dataclass(frozen=True)
class ClipJob:
    """A clip of a store to degrade."""

    store: Path
    clip: str


class Degrade:
    """A worker that makes the LR clips of a degradation.

    A call yields lists of frames (`rgb`) and finally the attributes of the LR clip. Their
    `parameters` are the name of the degradation and the drawn recipe.

    Args:
        recipe: the steps.
        name: the name of the degradation in params.yaml.

    Raises:
        VSRError: an encoder is missing, or the size or length of a clip does not fit the recipe.
    """

    def __init__(self, recipe: params.Recipe, name: str) -> None:
        check(recipe)
        self.recipe = recipe
        self.name = name
        self._store = lru_cache(maxsize=1)(Store)  # opened once for all its clips

    def __call__(self, job: ClipJob) -> Iterator[list[Frame] | ClipAttributes]:
        store = self._store(job.store)
        clip = store.clips[job.clip]
        hr = clip.attributes
        frames, drawn = degrade(
            self.recipe,
            store.frames(job.clip),
            degradation=self.name,
            clip=job.clip,
            count=clip.frames,
            size=(hr.height, hr.width),
            fps=hr.fps,
        )
        yield from batches({"rgb": frame} for frame in frames)
        height, width = drawn["size"]
        yield ClipAttributes(
            hr.split, drawn["fps"], height, width, hr.source, {"degradation": self.name, **drawn}
        )

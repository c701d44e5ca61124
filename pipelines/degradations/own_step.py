"""Applies a user's own degradation step (`steps/own.py`) to the frames of a clip.

Our steps pass on frames in 8-bit levels. The user's code gets and returns RGB in [0, 1], like every
other kind of their code.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from functools import lru_cache
from pathlib import Path

import torch
from torch import Tensor

from pipelines import params
from pipelines.degradations.entries import Entry, entry_of_frame, reduced_size
from pipelines.own_code import Piece
from pipelines.own_code.pool import PiecePool
from pipelines.params.own_code import OwnCode

_PLAUSIBLE = 8
"""The largest magnitude in a result. Noise may overshoot [0, 1], but 8-bit levels are a mistake."""


def degrade_frames(
    schema: type[OwnCode], entry: Entry, frames: Iterator[Tensor]
) -> Iterator[Tensor]:
    """Yield the frames of a clip after a drawn step.

    Args:
        schema: the class of the step, whose fields tell its settings from the drawn values.
        entry: the result of `OwnStep.draw`, or its copy in a manifest.
        frames: all frames of the clip, each (3, H, W) in 8-bit levels.

    Raises:
        VSRError: the code fails, or returns another shape, type or range.
    """
    settings = {key: value for key, value in entry.items() if key in schema.model_fields}
    pool, is_class = _load(schema, json.dumps(settings, sort_keys=True), params.find())
    with pool.borrow() as piece:
        step = _Call(piece, is_class, entry)
        if entry["takes"] == "clip":
            yield from step(torch.stack(list(frames)), 0)
        else:
            for index, frame in enumerate(frames):
                yield step(frame, index)


@lru_cache(maxsize=32)
def _load(schema: type[OwnCode], settings: str, workspace: Path) -> tuple[PiecePool, bool]:
    """Import a step's code once for all clips, and tell whether it is a class.

    `workspace` is only a key of the cache: the same settings mean other code in another workspace.
    """
    pool = PiecePool(schema.model_validate_json(settings), "the degradation step")
    with pool.borrow() as piece:
        return pool, isinstance(piece.definition(), type)


class _Call:
    """Calls the code of a step on one clip, with the values that were drawn for that clip."""

    def __init__(self, piece: Piece, is_class: bool, entry: Entry) -> None:
        self._piece = piece
        self._entry = entry
        # A function gets drawn options in each call. A class has to be created with them.
        self._is_class = is_class
        self._drawn = entry_of_frame(entry, 0)["drawn"]
        piece.reset(entry["seed"], self._drawn if self._is_class else None)

    def __call__(self, levels: Tensor, index: int) -> Tensor:
        """Degrade the frame `index`, (3, H, W), or the whole clip, (T, 3, H, W), in 8-bit levels."""
        drawn = entry_of_frame(self._entry, index)["drawn"]
        if self._is_class and drawn != self._drawn:  # a range with a `walk`
            self._piece.reset([self._entry["seed"], index], drawn)
            self._drawn = drawn
        rgb = (levels[None].float() / 255).clamp_(0, 1)
        result = self._piece(rgb) if self._is_class else self._piece(rgb, **drawn)
        scale = self._entry["scale"]
        size = reduced_size((rgb.shape[-2], rgb.shape[-1]), (scale, scale))
        degraded = self._checked(result, (*rgb.shape[:-2], *size))
        dtype = levels.dtype if levels.is_floating_point() else torch.float64
        return degraded[0].detach().to(levels.device, dtype) * 255

    def _checked(self, result: object, shape: tuple[int, ...]) -> Tensor:
        piece = self._piece
        if isinstance(result, Tensor) and result.shape[:-2] == shape[:-2] and result.shape != shape:
            raise piece.wrong_result(
                f"a tensor of shape {tuple(result.shape)} instead of {shape}",
                "set the step's `scale` to the factor by which it downscales",
            )
        degraded = piece.tensor(result, shape)
        low, high = map(float, torch.aminmax(degraded))
        if max(-low, high) > _PLAUSIBLE:
            raise piece.wrong_result(
                f"values from {low:.4g} to {high:.4g} instead of RGB in [0, 1]"
            )
        return degraded

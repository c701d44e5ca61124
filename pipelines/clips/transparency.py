"""Transparency: how it is read, and how frames are split into pictures that networks can restore."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Literal

import cv2
import numpy as np

Alpha = Literal["refuse", "drop", "keep"]
"""How transparency is read: as an error, as RGB without it, or as RGBA."""


def grey_alpha(frame: np.ndarray) -> np.ndarray:
    """The alpha channel of (H, W, 4) RGBA as a grey picture (H, W, 3)."""
    return np.repeat(frame[..., 3:], 3, axis=2)


def visible_colours(frame: np.ndarray) -> np.ndarray:
    """The RGB (H, W, 3) of RGBA, in which every fully transparent pixel has the colour of the nearest visible one.

    Files store any colour there, often black, which upscaling would spread into the edge as an outline.
    """
    hidden = frame[..., 3] == 0
    if hidden.all() or not hidden.any():
        return np.ascontiguousarray(frame[..., :3])
    _, nearest = cv2.distanceTransformWithLabels(
        hidden.astype(np.uint8), cv2.DIST_L2, 3, labelType=cv2.DIST_LABEL_PIXEL
    )
    return frame[~hidden, :3][nearest - 1]  # labels count the visible pixels row by row, from 1


def join_alpha(colours: Iterable[np.ndarray], alphas: Iterable[np.ndarray]) -> Iterator[np.ndarray]:
    """Join RGB frames (H, W, 3) and grey pictures of their alpha (H, W, 3) to RGBA frames (H, W, 4)."""
    for colour, alpha in zip(colours, alphas, strict=True):
        yield np.dstack([colour, cv2.cvtColor(alpha, cv2.COLOR_RGB2GRAY)])

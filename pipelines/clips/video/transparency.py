"""Splits RGBA frames into colour and alpha images that networks can restore, and rejoins them."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Literal

import cv2
import numpy as np

Alpha = Literal["refuse", "drop", "keep"]
"""How to read a transparent image: raise an error, drop its alpha, or keep it as RGBA."""


def grey_alpha(frame: np.ndarray) -> np.ndarray:
    """The alpha channel of (H, W, 4) RGBA as a grey image (H, W, 3)."""
    return np.repeat(frame[..., 3:], 3, axis=2)


def visible_colours(frame: np.ndarray) -> np.ndarray:
    """Convert RGBA to RGB (H, W, 3), filling transparent pixels with the nearest visible colour.

    Files store arbitrary colours in fully transparent pixels, often black, which upscaling would
    spread into the edge as an outline.
    """
    hidden = frame[..., 3] == 0
    if hidden.all() or not hidden.any():
        return np.ascontiguousarray(frame[..., :3])
    _, nearest = cv2.distanceTransformWithLabels(
        hidden.astype(np.uint8), cv2.DIST_L2, 3, labelType=cv2.DIST_LABEL_PIXEL
    )
    return frame[~hidden, :3][nearest - 1]  # labels count the visible pixels row by row, from 1


def join_alpha(colours: Iterable[np.ndarray], alphas: Iterable[np.ndarray]) -> Iterator[np.ndarray]:
    """Join RGB frames and grey images of their alpha, both (H, W, 3), to RGBA frames (H, W, 4)."""
    for colour, alpha in zip(colours, alphas, strict=True):
        yield np.dstack([colour, cv2.cvtColor(alpha, cv2.COLOR_RGB2GRAY)])

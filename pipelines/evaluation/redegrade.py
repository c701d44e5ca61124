"""Applies an LR clip's degradation to restored frames, for `consistency` and hallucination maps."""

from __future__ import annotations

import copy
from collections.abc import Iterable, Iterator, Mapping

import numpy as np


def redegrade(
    parameters: Mapping[str, object], restored: Iterable[np.ndarray]
) -> Iterator[np.ndarray]:
    """Degrade restored frames with the same sampled recipe that produced their LR clip.

    Args:
        parameters: the LR clip's parameters, from its manifest.
        restored: frames (H, W, 3) uint8 RGB.

    Returns:
        Frames (h, w, 3) uint8 RGB.
    """
    from pipelines.degradations import recipes  # importing torch takes seconds

    # Copied, because codecs write their measurements into the recipe.
    return recipes.remake(copy.deepcopy(dict(parameters)), restored)


def hallucination_map(redegraded: np.ndarray, lr: np.ndarray) -> np.ndarray:
    """Return the per-pixel difference between a redegraded frame and its LR frame.

    The value is the absolute difference averaged over RGB, in 8-bit levels.

    Returns:
        (h, w, 3) uint8 with three equal channels.
    """
    difference = np.abs(redegraded.astype(np.float64) - lr).mean(-1, keepdims=True)
    return np.rint(difference).astype(np.uint8).repeat(3, -1)

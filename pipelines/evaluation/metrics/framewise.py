"""Metrics of single frames, whose clip value is the mean of the frames."""

from __future__ import annotations

from collections.abc import Callable

import numpy as np


class Framewise:
    """A `Measure` that applies a function of (restored, truth) to each frame on its own."""

    def __init__(self, function: Callable[[np.ndarray, np.ndarray], float]) -> None:
        self._function = function

    def add(self, restored: np.ndarray, truth: np.ndarray) -> float:
        """Return the metric's value for one restored frame and its ground truth."""
        return self._function(restored, truth)

    def finish(self) -> None:
        """Return None, which means that the clip's score is the mean over its frames."""

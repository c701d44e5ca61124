"""The interface of metrics."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any, Literal, Protocol

import numpy as np


class Measure(Protocol):
    """The measurement of one clip, fed frame by frame."""

    def add(self, restored: np.ndarray, truth: np.ndarray) -> float | None:
        """Measure the next frame.

        Args:
            restored: (H, W) luma or (H, W, 3) RGB, see `Metric.channel`; float64 in 8-bit levels.
            truth: the ground-truth frame, of the same shape.

        Returns:
            The value of the frame, or None if it has none.
        """
        ...

    def finish(self) -> Any:
        """Return the clip's score, or None if that is the mean over its frames.

        A metric of whole test sets instead returns this clip's input to `Metric.combine`, which
        should be small and must be picklable.
        """
        ...


@dataclass(frozen=True)
class Metric:
    """The definition of a metric: how it is shown, what it needs, and how to start measuring."""

    name: str
    label: str
    """The name shown in tables."""
    unit: str
    decimals: int
    """Number of decimals shown."""
    higher_is_better: bool
    low: float
    """The smallest possible value."""
    high: float
    """The largest possible value."""
    channel: Literal["protocol", "rgb", "luma"]
    """The channel that it compares: the protocol's own, or always RGB or luma.

    The protocol's border is cropped first.
    """
    reference: bool
    """Whether it needs ground truth."""
    licence: str
    source: str
    build: Callable[[str], Measure]
    """Starts the measurement of one clip on a device, `cpu` or `cuda`.

    Loaded weights are cached for the next clip.
    """
    combine: Callable[[Sequence[Any]], float] | None = None
    """For a metric of whole test sets: computes its value from each clip's `Measure.finish`."""
    weights: tuple[str, ...] = ()
    """Names of the published weights that it needs."""
    extra: str | None = None
    """The optional extra of this project that installs its library."""
    smallest: int = 1
    """The minimum side length of a frame, pixels."""
    degraded: bool = False
    """Whether it degrades restored frames again and compares them with LR, not ground truth."""
    lacks: Callable[[], str | None] | None = None
    """Checks further requirements: returns "needs …", without paths, or None if they are met."""

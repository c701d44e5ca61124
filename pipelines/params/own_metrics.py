"""The schema of the metrics that a workspace defines."""

from __future__ import annotations

from typing import Annotated, Literal

from pydantic import Field

from pipelines.params.base import optional
from pipelines.params.own_code import OwnCode


class OwnMetric(OwnCode):
    """A metric that your own function or class computes from RGB tensors in [0, 1], as a number.

    The values of frames are averaged. The random generators are seeded alike before every call, so
    a metric that draws patches draws the same ones for every method. A frame whose value is NaN or
    infinite counts as missing. On a GPU, a module is moved there, but a function has to move its
    own tensors.
    """

    trial = "pipelines.evaluation.metrics.own_metric:try_metric"

    takes: Literal["frame", "clip"]
    """What your code gets in one call: a `frame` (1, 3, H, W), or a `clip` (1, T, 3, H, W)."""
    reference: bool
    """Whether it gets the ground truth, as its second argument."""
    better: Literal["higher", "lower"]
    """Whether higher or lower values are better."""
    device: Literal["cpu"] | None = optional()
    """With `cpu`, it gets its tensors on the CPU even if the stage has a GPU."""
    label: str | None = None
    """Its heading in tables; by default its name."""
    decimals: Annotated[int, Field(ge=0, le=9)] | None = None
    """The decimals shown; by default 4."""

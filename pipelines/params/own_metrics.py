"""The schema of the metrics that a workspace defines."""

from __future__ import annotations

from typing import Annotated, Any, Literal

from pydantic import AfterValidator, Field

from pipelines.params.methods import GivenWeights, check_reference


class OwnMetric(GivenWeights):
    """A metric that your own function or class computes. It gets RGB tensors in [0, 1]."""

    code: Annotated[str, AfterValidator(check_reference)]
    """`file.py:name` or `package.module.name`. A function gets the `options` as keywords, and the
    path of any `weights`. A class is created with them, and then called. Both return a number."""
    takes: Literal["frame", "clip"]
    """A `frame` is (1, 3, H, W), and a `clip` (1, T, 3, H, W)."""
    reference: bool
    """Whether it gets the ground truth, as its second argument."""
    better: Literal["higher", "lower"]
    options: dict[str, Any] = {}
    label: str | None = None
    """Its heading in tables; by default its name."""
    decimals: Annotated[int, Field(ge=0, le=9)] | None = None
    """The decimals shown; by default 4."""

"""A comparison of training states."""

from __future__ import annotations

from typing import Any

import torch
from torch import Tensor


def equal(one: Any, other: Any) -> bool:
    """Whether two states are the same, to the bit."""
    if isinstance(one, dict):
        return (
            isinstance(other, dict)
            and one.keys() == other.keys()
            and all(equal(one[key], other[key]) for key in one)
        )
    if isinstance(one, list):
        return len(one) == len(other) and all(equal(a, b) for a, b in zip(one, other, strict=True))
    return torch.equal(one, other) if isinstance(one, Tensor) else one == other

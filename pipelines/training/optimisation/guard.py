"""Keeps weights as they were before a loss that is not finite, without asking the device for it.

The host learns of such a loss some steps later. It then needs those weights to find the cause, and
the steps in between must not compute with NaN, which could become an index outside a tensor.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager

import torch
from torch import Tensor


class Guard:
    """Undoes every update of some parameters from the first one that has failed."""

    def __init__(self) -> None:
        self._sound: Tensor | None = None

    @contextmanager
    def undoing_if(self, failed: Tensor, parameters: Sequence[Tensor]) -> Iterator[None]:
        """Undo what the block does to `parameters` if `failed` is true, or ever has been.

        `failed` is a boolean scalar on the device.
        """
        self._sound = ~failed if self._sound is None else self._sound & ~failed
        # As integers, because NaN times 0 is NaN, and `torch.where` needs a launch for each tensor.
        bits = [_as_integers(parameter) for parameter in parameters]
        before = torch._foreach_add(bits, 0)
        yield
        torch._foreach_sub_(bits, before)
        torch._foreach_mul_(bits, self._sound.to(bits[0].dtype))
        torch._foreach_add_(bits, before)


def _as_integers(parameter: Tensor) -> Tensor:
    """A view of a parameter's bits."""
    real = torch.view_as_real(parameter.detach()) if parameter.is_complex() else parameter.detach()
    return real.view({2: torch.int16, 4: torch.int32, 8: torch.int64}[real.element_size()])

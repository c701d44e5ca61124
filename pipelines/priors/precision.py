"""The precision in which the networks of SAM and RAFT compute.

It depends only on the device, not on a trial with the first frames: the prior of a clip must not
depend on which clips its worker got before. `python -m benchmarks.gpu` measures what float16 changes.
"""

from __future__ import annotations

import logging
from collections.abc import Iterable
from contextlib import AbstractContextManager, nullcontext

import torch
from torch import Tensor

log = logging.getLogger(__name__)


def has_fast_half(device: torch.device) -> bool:
    """Whether a device has tensor cores, which compute several times as fast in float16."""
    return device.type == "cuda" and torch.cuda.get_device_capability(device) >= (7, 0)


class HalfPrecision:
    """float16 where that is fast, until a result overflows; float32 otherwise.

    Args:
        device: where the network runs.
        exact: use float32 on every device.
    """

    def __init__(self, device: str, exact: bool = False) -> None:
        self._device = torch.device(device)
        self._is_half = self._has_used_half = not exact and has_fast_half(self._device)

    @property
    def name(self) -> str:
        """`float32`, `float16`, or `float16+float32` after an overflow."""
        if self._is_half:
            return "float16"
        return "float16+float32" if self._has_used_half else "float32"

    def autocast(self) -> AbstractContextManager[object]:
        """Return the context in which convolutions and matrix products have this precision."""
        return torch.autocast(self._device.type, torch.float16) if self._is_half else nullcontext()

    def overflowed(self, results: Iterable[Tensor]) -> bool:
        """Whether float16 was too narrow for results, which must then be computed again.

        From then on the precision is float32. In float16, the call waits for the device.
        """
        if not self._is_half or torch.stack([each.isfinite().all() for each in results]).all():
            return False
        log.warning("a prior's network overflows in float16: it continues in float32")
        self._is_half = False
        return True

"""Lets a large network restore test clips in float16 on a GPU, where that keeps its scores."""

from __future__ import annotations

from collections.abc import Callable, Iterator

import numpy as np
import torch

from models import Network
from pipelines.restoring.images import NotFiniteFrame
from pipelines.restoring.speed import PLAIN, Speed
from pipelines.support.errors import VSRError

HALF = Speed(precision="float16")
TRIED_FRAMES = 7

_FEWEST_PARAMETERS = 10**6
"""A smaller network takes as long as the host needs to launch its kernels, in any precision."""
_LARGEST_ERROR = 0.05
"""The mean squared difference from the 8-bit frames of float32.

Differences far below one level change a rounded value with a probability of their size. So this
stands for about 0.06 levels, which cost 0.003 dB at a PSNR of 40 dB, and less below.
"""


class HalfPrecision:
    """Chooses the precision of one network, by the first frames that it restores.

    Attributes:
        speed: the choice; None before the first call of `prove`.
    """

    def __init__(self, network: Network, device: str) -> None:
        is_large = sum(each.numel() for each in network.parameters()) >= _FEWEST_PARAMETERS
        # Frozen parts are loaded in the precision of their caller, and a second copy might not fit.
        is_tried = torch.device(device).type == "cuda" and is_large and not network.frozen
        self.speed = None if is_tried else PLAIN

    def prove(self, restore_some: Callable[[Speed], Iterator[np.ndarray]]) -> Speed:
        """Return `speed`. The first call chooses it, from a few frames in both precisions."""
        if self.speed is None:
            try:
                plain, half = (np.stack([*restore_some(speed)]) for speed in (PLAIN, HALF))
                error = np.square(np.subtract(plain, half, dtype=np.float32)).mean()
                self.speed = HALF if error <= _LARGEST_ERROR else PLAIN
            except VSRError, RuntimeError:  # if float32 fails too, the clip itself will say why
                self.speed = PLAIN
        return self.speed

    def frames(
        self, frames_from: Callable[[Speed, int], Iterator[np.ndarray]], begin: int
    ) -> Iterator[np.ndarray]:
        """Yield a clip's frames from the index `begin` on, in float32 once float16 overflows."""
        assert self.speed is not None
        try:
            for frame in frames_from(self.speed, begin):
                yield frame
                begin += 1
        except NotFiniteFrame:
            if self.speed is PLAIN:
                raise
            self.speed = PLAIN
            yield from frames_from(PLAIN, begin)

"""The peak arithmetic of a core: fused multiply-adds on registers, without any access to memory."""

from __future__ import annotations

import torch

from models.native.code import Array, Code, Value, Variable
from models.native.routine import LANES, Routine

CHAINS = 12
"""Independent sums: enough for two units with a latency of five cycles, and few enough for the registers of AVX2."""

STEPS = 10**7

MULTIPLICATIONS = STEPS * CHAINS * LANES
"""Those of one call of `saturate`."""


def saturate() -> None:
    """Keep the multipliers of one core busy. The processor must be one that native code supports."""
    _saturate(torch.ones(CHAINS, LANES), STEPS)


@Routine
def _saturate(code: Code, sums: Array, steps: Value) -> None:
    for _ in code.jobs(1):
        factor, totals = sums.vector(), [Variable(sums[chain].vector()) for chain in range(CHAINS)]
        for _ in code.range(0, steps):
            for total in totals:
                total.add_product(factor, factor)
        for chain, total in enumerate(totals):
            sums[chain].store(total.value)

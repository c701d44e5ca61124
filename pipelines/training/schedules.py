"""Learning rate schedules.

The learning rate is a function of the step, so a resumed run needs no scheduler state.
"""

from __future__ import annotations

import math

from pipelines.params import Learning


def rate(learning: Learning, iterations: int, step: int, factor: float = 1.0) -> float:
    """Return the learning rate at `step` of `iterations`, following a cosine schedule.

    `factor` multiplies the recipe's peak learning rate, for a group of parameters.

    One cosine spans all steps, or one each of `learning.periods`. The first step of a period has
    its full weighted rate; in BasicSR's `CosineAnnealingRestartLR` that is the second step. As in
    BasicSR, the weight applies to the difference from the final rate. `learning.warmup` scales the
    first steps linearly.

    Source: Loshchilov and Hutter, "SGDR", ICLR 2017, Eq. 5.
    """
    highest = learning.rate * factor
    final = learning.final_rate
    warm = min(1.0, (step + 1) / (learning.warmup or 1))
    begin = 0
    for period in learning.periods or ():
        if step < begin + period.iterations:
            return warm * (
                final
                + period.weight * (cosine(step - begin, period.iterations, highest, final) - final)
            )
        begin += period.iterations
    return warm * cosine(step, iterations, highest, final)


def cosine(step: int, iterations: int, rate: float, final_rate: float) -> float:
    """Evaluate a half cosine that falls from `rate` at step 0 to `final_rate` at `iterations`."""
    return final_rate + 0.5 * (rate - final_rate) * (1 + math.cos(math.pi * step / iterations))

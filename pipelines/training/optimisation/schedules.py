"""The built-in learning-rate schedules: a cosine, with or without restarts, and a constant rate.

The learning rate is a function of the step, so a resumed run needs no scheduler state. A user's
scheduler runs in `own_schedule.py`.
"""

from __future__ import annotations

import math
from bisect import bisect_left
from itertools import accumulate

from pipelines.params import BaseTraining, Learning, Training


def rate(learning: Learning, iterations: int, step: int, factor: float = 1.0) -> float:
    """Return the learning rate at `step` of `iterations`, by the recipe's built-in schedule.

    `factor` multiplies the recipe's peak learning rate, for a group of parameters. It does not
    multiply `final_rate`. A group whose peak is below `final_rate` stays at its peak.

    One cosine spans all steps, or one each of `learning.periods`. A period's weight applies to the
    difference from the final rate. The first step after a restart has the full weighted rate.
    BasicSR's `CosineAnnealingRestartLR` takes that one step at the final rate, and all other steps
    at the same rates as here.

    Source: Loshchilov and Hutter, "SGDR", ICLR 2017, Eq. 5.
    """
    highest = learning.rate * factor
    warm = warmup_factor(learning, step)
    if learning.schedule == "constant":
        return warm * highest
    assert learning.schedule is None and learning.final_rate is not None
    final = min(learning.final_rate, highest)
    begin = 0
    for period in learning.periods or ():
        if step < begin + period.iterations:
            unweighted = cosine(step - begin, period.iterations, highest, final)
            return warm * (final + period.weight * (unweighted - final))
        begin += period.iterations
    return warm * cosine(step, iterations, highest, final)


def halfway(learning: Learning, iterations: int, steps: int) -> int:
    """Return how many of the first `steps` steps have half of their summed learning rate.

    A user's scheduler is not run again for this, and counts as a constant rate.
    """
    if learning.schedule not in (None, "constant"):
        return -(-steps // 2)
    sums = list(accumulate(rate(learning, iterations, step) for step in range(steps)))
    return bisect_left(sums, sums[-1] / 2) + 1


def learnings_of(schedule: BaseTraining) -> list[Learning]:
    """Return the settings of each network that a recipe trains: its own, and a discriminator's."""
    if isinstance(schedule, Training) and schedule.adversarial:
        return [schedule, schedule.adversarial.discriminator]
    return [schedule]


def has_cosine_over_all_steps(schedule: BaseTraining) -> bool:
    """Whether a cosine without `periods` makes every step's learning rate depend on `iterations`."""
    for learning in learnings_of(schedule):
        factor = max(learning.group_factors) if isinstance(learning, Training) else 1.0
        falls = (learning.final_rate or 0) < learning.rate * factor
        if learning.schedule is None and not learning.periods and falls:
            return True
    return False


def warmup_factor(learning: Learning, step: int) -> float:
    """Return the factor on the learning rate, which rises linearly to 1 within `warmup` steps."""
    return min(1.0, (step + 1) / (learning.warmup or 1))


def cosine(step: int, iterations: int, rate: float, final_rate: float) -> float:
    """Evaluate a half cosine that falls from `rate` at step 0 to `final_rate` at `iterations`."""
    return final_rate + 0.5 * (rate - final_rate) * (1 + math.cos(math.pi * step / iterations))

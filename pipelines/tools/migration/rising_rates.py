"""Recognises the recipes that releases up to 0.8 trained with a rising learning rate.

Those releases moved every group of parameters towards `final_rate`, even one that started below it.
Weights that they trained by such a recipe differ from today's, so they are outdated.
"""

from __future__ import annotations

from collections.abc import Iterable

from pipelines.params.methods import Schedule, Training
from pipelines.params.optimisation import Learning


def rate_rose(recipe: Schedule) -> bool:
    """Whether releases up to 0.8 trained this recipe with a rising learning rate.

    They did if the learning rate of any trained group of parameters, or of the discriminator,
    starts below the `final_rate` of a cosine schedule.
    """
    if not isinstance(recipe, Training):
        return _starts_below_final(recipe, [1.0])
    factors = []
    for group in recipe.groups:
        if group.rate > 0 and group.frozen < recipe.iterations:
            factors.append(group.rate)
    if not any(group.matches("") for group in recipe.groups):
        factors.append(1.0)  # of the parameters in no group
    if recipe.adversarial and _starts_below_final(recipe.adversarial.discriminator, [1.0]):
        return True
    return _starts_below_final(recipe, factors)


def _starts_below_final(learning: Learning, factors: Iterable[float]) -> bool:
    if learning.schedule is not None or learning.final_rate is None:
        return False
    return any(learning.rate * factor < learning.final_rate for factor in factors)

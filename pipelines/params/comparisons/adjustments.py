"""Adjusts a recipe that was published for another batch, or for another number of steps."""

from __future__ import annotations

import math
from collections.abc import Mapping
from typing import Any

from pipelines.params.training import Training

_RATES = ("rate", "final_rate")


def for_budget(recipe: Training, budget: Mapping[str, Any]) -> dict[str, Any]:
    """The keys of a recipe that must change with the `batch` and the `iterations` of a `budget`."""
    keys = _for_steps(recipe, budget["iterations"])
    batch = budget["batch"]
    is_other_batch = isinstance(batch, int) and 0 < batch != recipe.batch
    if is_other_batch and "rate" not in budget:
        keys |= _for_batch(recipe, batch)
    return keys


def _for_batch(recipe: Training, batch: int) -> dict[str, Any]:
    """Scale the learning rates by the square root of the ratio of the batches.

    Adam's steps have about the size of the rate whatever the batch, so its noise per sample stays
    the same under the square root, and not under the linear rule of plain SGD.
    """
    factor = math.sqrt(batch / recipe.batch)

    def scaled(settings: Mapping[str, Any]) -> dict[str, float]:
        return {name: float(f"{settings[name] * factor:.3g}") for name in _RATES}

    written = recipe.model_dump(mode="json")
    keys: dict[str, Any] = scaled(written)
    for loss in written["losses"]:
        if discriminator := loss.get("discriminator"):
            discriminator |= scaled(discriminator)
            keys["losses"] = written["losses"]
    return keys


def _for_steps(recipe: Training, steps: int) -> dict[str, Any]:
    """In a shorter training, freeze each group for the same share of the steps as the recipe does.

    Otherwise, EDVR would train only its fusion in a stage of up to 50,000 steps.
    """
    if steps >= recipe.iterations or not any(group.frozen for group in recipe.groups):
        return {}
    groups = [group.model_dump() for group in recipe.groups]
    for group in groups:
        group["frozen"] = math.ceil(group["frozen"] * steps / recipe.iterations)
    return {"groups": groups}

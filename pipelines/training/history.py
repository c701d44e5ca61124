"""The fields that a training's validations add to the record of its network."""

from __future__ import annotations

from typing import cast

from pipelines.params import BaseTraining, Training
from pipelines.training import failures
from pipelines.training.monitoring import NEIGHBOURS_GAIN
from pipelines.training.optimisation import schedules
from pipelines.training.saved_network import History, Record
from pipelines.training.state import State


def of_state(state: State, recipe: BaseTraining) -> Record:
    """Return `history` and `neighbours_gain` from a final state, as far as it has them."""
    evidence = state.get("evidence", {})
    psnrs = state.get("selection", {}).get("psnrs", {})
    fields: Record = {}
    if NEIGHBOURS_GAIN in evidence.get("kept", {}):
        fields["neighbours_gain"] = evidence["kept"][NEIGHBOURS_GAIN]
    last = evidence.get("last", {})
    if isinstance(recipe, Training) and "gain" in last and 0 in psnrs:
        # Unless validations select the weights, their spacing is no part of the training's key, and
        # so must not change its record.
        steps = sorted(psnrs) if recipe.selects else [0, max(psnrs)]
        fields["history"] = History(
            steps=steps,
            psnr=[psnrs[step] for step in steps],
            bicubic=last["psnr"] - last["gain"],
            halfway=schedules.halfway(recipe, recipe.iterations, steps[-1]),
            aims_at_psnr=failures.aims_at_psnr(recipe),
        )
    return fields


def of_record(record: Record) -> Record:
    """Return the same fields from the record of a training that is reused."""
    fields = {key: value for key, value in record.items() if key in ("history", NEIGHBOURS_GAIN)}
    return cast(Record, fields)

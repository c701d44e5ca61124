"""Answers questions about the `search` of an experiment, and applies the values that it chose."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from pipelines.params import Params


def steps(loaded: Params, experiment: str) -> int:
    """The steps of the first point of an experiment's search, over all of the point's stages."""
    return _steps_of_point(loaded, next(iter(loaded.experiments[experiment].search or ())))


def _steps_of_point(loaded: Params, network: str) -> int:
    if join := loaded.joins.get(network):
        return _steps_of_point(loaded, join.first) + _steps_of_point(loaded, join.second)
    entry = loaded.experiments.get(network)
    training = loaded.profile_of(network).training if entry and entry.point else None
    if entry is None or training is None:
        return 0
    return training.iterations + _steps_of_point(loaded, entry.start)


def with_chosen(loaded: Params, experiment: str, values: Mapping[str, Any]) -> Params:
    """A copy of the params in which an experiment has these keys under its `training`."""
    entry = loaded.experiments[experiment]
    tuned = entry.model_copy(update={"overrides": {**(entry.overrides or {}), **values}})
    return loaded.model_copy(update={"experiments": loaded.experiments | {experiment: tuned}})

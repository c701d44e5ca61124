"""Finds the respects in which the rows of a table were not trained alike.

Two rows are alike only if all that decides their samples, their initial state, their validation and
their selection is equal. So every key of a recipe and of an experiment counts, also one that is
added later, unless `METHODS_OWN` declares it to be a part of the method.
"""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import groupby
from operator import itemgetter

from pydantic import BaseModel
from pydantic_core import to_jsonable_python

from pipelines.evaluation.results import Cell
from pipelines.params import Params
from pipelines.params.comparisons.table import table
from pipelines.params.comparisons.trainings import validation_spacing
from pipelines.report.analysis import budgets
from pipelines.report.analysis.budgets import Budget, Stage

METHODS_OWN = frozenset(
    {
        *("method", "profile", "prior", "drop_frames"),  # the network and its inputs
        *("losses", "meta", "ema", "groups", "clip_gradients"),  # what it learns, and how
        *("optimiser", "rate", "final_rate", "schedule", "periods", "warmup"),
        *("search", "point"),  # how those were chosen
        *("recompute", "compile"),  # how a step is computed
    }
)
"""The keys in which methods differ by their nature. None changes a sample or a validated frame."""

_START = "initial checkpoint"
_SHIPPED = "shipped"
"""Stands for the initial checkpoint of any small network, as one comparison has trained them all."""

_NO_LAST = "it has no layer `last`"
"""A part of the note of a training whose network began with its own initialisation."""

_NORMALISATION = "batch normalisation"
_WHOLE = "whole"
_IN_PARTS = "normalised-over-"
"""Begins an item of a result's `training_device` if batch normalisation saw only parts of a batch."""

_INTENDED = {_START: _SHIPPED, _NORMALISATION: _WHOLE}
"""The values that never stand out, however few rows have them."""

_UNSET = {
    "keep": "last",
    "validate_by": "psnr",
    "within_shots": True,
    "keep_misregistration": False,
    "reverse": False,
    "intervals": [1],
    "augment": [],
    "strict": True,
    "overlaps": [],
}
"""What an optional key means while it is unset."""

Aspects = dict[str, str]
"""The values that must be equal, as JSON, by the name that a mark gives them."""


def differences(
    params: Params, rows: Mapping[str, Sequence[str]], cells: Iterable[Cell] = ()
) -> dict[str, tuple[str, ...]]:
    """For each row, the respects in which its training stands out from those of the others.

    `rows` has the experiments of each row, which are its seeds. If most rows agree in a respect, the
    rest stand out. If no value is the most common, all do. The shipped weights never stand out,
    nor does a whole batch.

    Only the results `cells` tell whether `initial: near_base` could be applied to a network, and
    whether several workers or micro-batches divided the batch under its batch normalisation.
    """
    aspects = {name: _of_row(params, members) for name, members in rows.items()}
    results = {cell.method: cell for cell in cells if cell.applicable}
    for name, members in rows.items():
        aspects[name] |= _as_it_ran([results[each] for each in members if each in results])
    found: dict[str, tuple[str, ...]] = dict.fromkeys(rows, ())
    for aspect in dict.fromkeys(key for values in aspects.values() for key in values):
        values = {name: own[aspect] for name, own in aspects.items() if aspect in own}
        (usual, most), *rarer = Counter(values.values()).most_common()
        has_usual = not rarer or rarer[0][1] < most
        if _INTENDED.get(aspect) in values.values():
            usual, has_usual = _INTENDED[aspect], True
        for name, value in values.items():
            if value != usual or not has_usual:
                found[name] += (aspect,)
    return found


def _as_it_ran(cells: Sequence[Cell]) -> Aspects:
    """The respects of a row that params.yaml does not decide, from a result of each of its seeds."""
    items = {item for cell in cells for item in (cell.training_device or "").split("+")}
    parts = sorted(item for item in items if item.startswith(_IN_PARTS))
    aspects = {_NORMALISATION: json.dumps(parts) if parts else _WHOLE} if cells else {}
    if any(_NO_LAST in note for cell in cells for note in cell.notes):
        aspects["initial"] = json.dumps("default")
    return aspects


def _of_row(params: Params, members: Sequence[str]) -> Aspects:
    budget = budgets.of_network(params, members[0])
    start = _initial_checkpoint(params, budget)
    aspects = {"steps": str(budget.steps)}
    of_stages = list(_of_stages(params, budget))
    for key in of_stages[0]:
        course = [
            (json.dumps(values[key], sort_keys=True), stage.training.iterations)
            for values, stage in zip(of_stages, budget.stages, strict=True)
        ]
        aspects[key.replace("_", " ")] = _over_steps(course)
    if start == _SHIPPED:  # it has every weight, so `initial` draws none
        del aspects["initial"]
    seeds = set()
    for member in members:
        stages = budgets.of_network(params, member).stages
        recipes = [stage.experiment.training(params.profile_of(stage.name)) for stage in stages]
        seeds.add(tuple(dict.fromkeys(recipe.seed for recipe in recipes if recipe)))
    return aspects | {"seeds": json.dumps(sorted(seeds)), _START: start}


def _over_steps(course: Sequence[tuple[str, int]]) -> str:
    """One text for the (value, steps) of all stages. It is only the value if that never changes."""
    parts = [
        (value, sum(steps for _, steps in same)) for value, same in groupby(course, itemgetter(0))
    ]
    return parts[0][0] if len(parts) == 1 else json.dumps(parts)


def _of_stages(params: Params, budget: Budget) -> Iterator[dict[str, object]]:
    """Yield the settings of each stage that count. Those with the same effect are spelt alike."""
    validations: dict[str, int] = {}
    for place in params.compared.values():
        validations |= dict.fromkeys(place.stages, params.comparisons[place.comparison].validations)
    done = 0
    for stage in budget.stages:
        recipe = stage.training
        values = _settings(stage)
        values["samples_after"] = (recipe.samples_after or 0) - done
        count = validations.get(stage.name)
        if not recipe.selects:
            values["validate_every"] = None  # it then changes only the curves
        elif count and recipe.validate_every == validation_spacing(recipe.iterations, count):
            values["validate_every"] = validation_spacing(budget.steps, count)  # one rule for all
        yield values
        done += recipe.iterations


def _settings(stage: Stage) -> dict[str, object]:
    """The keys of a stage's recipe and experiment, without those that `_of_row` judges otherwise."""
    recipe, experiment = stage.training, stage.experiment
    values = _keys(recipe, but={"iterations", "seed", "upright", "inherits"})
    values |= _keys(
        experiment, but={"corpus", "degradation", "start", "seed", "overrides", "tested_under"}
    )
    values |= {key: unset for key, unset in _UNSET.items() if values.get(key) is None}
    values["data"] = experiment.pairs, values.pop("degradation")
    values["flips"] = sorted(recipe.allowed_flips)
    values["as_published"] = recipe.as_published
    return {key: value for key, value in values.items() if key not in METHODS_OWN}


def _keys(entry: BaseModel, but: set[str]) -> dict[str, object]:
    """The plain value of every key of a schema, including those that are unset."""
    return {key: to_jsonable_python(value) for key, value in entry if key not in but}


def _initial_checkpoint(params: Params, budget: Budget) -> str:
    """Say by their weights or their training what a network's stages begin with."""
    shipped = table().by_shipped_weights
    parts = set()
    for name in budget.starts:
        if name in params.pretrainings:
            return _SHIPPED
        entry = params.starts.get(name) or params.baselines[name]
        if entry.weights:
            parts.add(_SHIPPED if entry.weights in shipped else entry.sha256 or entry.weights)
        elif name in params.starts and params.starts[name].training:
            parts.add(entry.model_dump_json())
    return " and ".join(sorted(parts))

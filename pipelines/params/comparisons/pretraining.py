"""Gives a row the pretraining that made the shipped weights, as their own study defines it."""

from __future__ import annotations

from dataclasses import replace
from functools import cache
from typing import Any

from pipelines.params import yaml_files
from pipelines.params.comparisons import starts, tuning
from pipelines.params.comparisons.rows import Row
from pipelines.params.comparisons.schema import Comparison
from pipelines.params.comparisons.table import table
from pipelines.params.comparisons.trainings import Trainings
from pipelines.params.priors import NO_PRIOR, names_in
from pipelines.support import checkout
from pipelines.support.errors import VSRError

_STUDY = checkout.SHIPPED / "studies" / "initial_checkpoints.yaml"
_COMPARISON = "initial"


def add(row: Row) -> list[str]:
    """Add the corpus, the search and the training that a row starts from.

    Returns:
        The names of the new experiments. The last is `starts.pretrained(row)`.

    Raises:
        VSRError: the comparison is not of small networks, or as `Trainings.add`.
    """
    if row.comparison.size != "small":
        raise VSRError(
            f"{row.chosen.row}: only the small networks are pretrained alike: remove its `start`."
        )
    in_study = _in_study(row)
    learnt = [_degradation(row, name) for name in in_study.comparison.degradations]
    row.generated.degradations += learnt
    trainings, name = Trainings(in_study, learnt), starts.pretrained(row)
    points = tuning.add(trainings, name)
    entries = trainings.add(name, seed=0, search=points.values)
    entries[name]["tested_under"] = []
    return [*points.experiments, *entries]


@cache
def _study() -> dict[str, Any]:
    return yaml_files.read(_STUDY)


def _degradation(row: Row, name: str) -> str:
    """Add a recipe of the package if the workspace lacks it, and return its name."""
    if name in row.generated.written.recipes:
        return name
    shipped = yaml_files.read(checkout.SHIPPED / "recipes" / "degradations.yaml")
    return row.generated.add("recipes", name, shipped[name])


def _in_study(row: Row) -> Row:
    """The row as a method of the study's comparison, whose corpora and priors are added."""
    comparison = Comparison.model_validate(_study()["comparisons"][_COMPARISON])

    def add_entry(section: str, name: str) -> str:
        return row.generated.add(section, f"pretraining_{name}", _study()[section][name])

    priors = row.needs.prior if row.chosen.prior is None else names_in(row.chosen.prior)
    priors = [add_entry("priors", name) if name in _study()["priors"] else name for name in priors]
    # The row keeps its own losses and optimiser, but gets the study's steps and samples.
    of_study = {"seed", *table().budgets[comparison.size], *comparison.common_keys}
    training = {key: value for key, value in row.chosen.training.items() if key not in of_study}
    own = {"start": None, "prior": priors or NO_PRIOR, "training": training}
    return replace(
        row,
        key=f"{row.key}_pretraining",
        comparison=comparison,
        chosen=row.chosen.model_copy(update=own),
        corpora=[add_entry("corpora", name) for name in comparison.corpora],
    )

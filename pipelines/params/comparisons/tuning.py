"""Generates the search of one row of a comparison: a short training for each point of its grid."""

from __future__ import annotations

import json
import re
from dataclasses import dataclass, field
from itertools import product
from typing import Any

from pipelines.params.comparisons.rows import Row
from pipelines.params.comparisons.schema import PAPERS, PRETRAINED, STEPS
from pipelines.params.comparisons.table import table
from pipelines.params.comparisons.trainings import Trainings, fine_tuning_rate
from pipelines.params.methods import MOST_READS
from pipelines.params.splits import splits
from pipelines.support.disk import digests
from pipelines.support.errors import VSRError

_SHORTER = 5
"""By default, the full training is so many times as long as a point."""
_LONGEST_WARMUP = 0.2
"""The share of a point's steps. After a longer warm-up, it would hardly run at its learning rate."""

_OF_POINTS = {
    # With `keep: best`, all points that do harm would tie at their initial weights.
    "keep": "last",
    # It stops nothing, as a point is validated only at its end. But a recipe with this key is never
    # validated on test clips: it holds out training clips if there is no validation split.
    "patience": 1,
    "validate_by": None,
    "periods": None,  # they add up to the steps of the full training
}


@dataclass(frozen=True)
class Points:
    """The trainings of a search.

    Attributes:
        values: the keys of each point, by the name of its last stage. This is an experiment's
            `search`.
        experiments: all stages of all points.
    """

    values: dict[str, dict[str, Any]] = field(default_factory=dict)
    experiments: list[str] = field(default_factory=list)


def grid(row: Row) -> dict[str, list[Any]]:
    """The values to try for each key of a row's recipe; empty if the row is not tuned."""
    comparison, stages = row.comparison, row.needs.stages
    if comparison.tune is False or comparison.training == PAPERS or row.stands_apart:
        return {}
    asked = comparison.grid or _default_grid(row)
    fixed = {*comparison.common_keys, *row.chosen.training}
    for stage in stages:
        fixed.update(stage.keeps, stage.training)
    return {key: values for key, values in asked.items() if key not in fixed}


def _default_grid(row: Row) -> dict[str, list[Any]]:
    """The search of a row for which nobody has chosen a learning rate."""
    shipped = table().searches.get(row.comparison.size, {})
    if row.chosen.start == PRETRAINED:
        return shipped | {"rate": [fine_tuning_rate(rate) for rate in shipped["rate"]]}
    has_recipe = any(row.profile(stage).training for stage in row.needs.stages)
    return shipped if not has_recipe and _sets_clips_aside(row) else {}


def _sets_clips_aside(row: Row) -> bool:
    """Whether a row has clips to choose on. A search that nobody asked for must not hold out any."""
    keeps_last = (row.comparison.common_keys | row.chosen.training).get("keep") == "last"
    corpora = row.generated.written.corpora
    return not keeps_last or any("validation" in splits(corpora[name]) for name in row.corpora)


def add(trainings: Trainings, network: str) -> Points:
    """Add the points of the search for the experiment `network` and its other seeds.

    Raises:
        VSRError: as `Trainings.add`, or the points are too many, or would be judged on test clips.
    """
    row = trainings.row
    tried, points = grid(row), Points()
    if not tried:
        return points
    for corpus, data_set in zip(row.corpora, row.data_sets, strict=True):
        if data_set.test.get("split") == "validation":
            raise VSRError(
                f"{row.chosen.row}: {corpus} is tested on its validation clips, so they cannot "
                "judge a search: set `tune: false`, or choose another `partition`."
            )
    combinations = list(product(*tried.values()))
    if len(combinations) >= MOST_READS:
        raise VSRError(f"`tune` has {len(combinations)} combinations: list fewer values.")
    # The seed does not depend on `seeds`, so that an edit of those repeats no search.
    seed = row.comparison.seed_of(row.chosen, 0)
    for combination in combinations:
        values = dict(zip(tried, combination, strict=True))
        name = "_".join([network, *(f"{key}_{_as_name(values[key])}" for key in sorted(values))])
        replaced = _OF_POINTS | values | {STEPS: _steps(trainings)}
        entries = trainings.add(name, seed, replaced=replaced)
        for stage, entry in zip(row.needs.stages, entries.values(), strict=True):
            entry |= {"tested_under": [], "point": True}
            keys, recipe = entry["training"], row.profile(stage).training
            keys["validate_every"] = keys[STEPS]
            warmup = keys.get("warmup", recipe.warmup if recipe else None)
            if isinstance(warmup, int) and "warmup" not in values:
                keys["warmup"] = min(warmup, max(1, round(keys[STEPS] * _LONGEST_WARMUP)))
        points.values[name] = values
        points.experiments.extend(entries)
    return points


def _steps(trainings: Trainings) -> object:
    """The steps of a point, over all of its stages. An invalid number is passed on, and refused."""
    tune, full = trainings.row.comparison.tune or {}, trainings.budget[STEPS]
    if STEPS in tune or not isinstance(full, int):
        return tune.get(STEPS, full)
    return max(full // _SHORTER, len(trainings.row.needs.stages))


def _as_name(value: object) -> str:
    """A value as a part of a name, such as `0p003`. It does not depend on the other points."""
    text = json.dumps(value, sort_keys=True, default=str)
    word = text.strip('"').replace(".", "p").replace("-", "m").replace("+", "")
    return word if re.fullmatch("[a-z0-9_]{1,16}", word) else digests.of_text(text)[:6]

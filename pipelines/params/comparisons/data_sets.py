"""Gives a comparison the papers' conventions for the published data sets among its corpora."""

from __future__ import annotations

from typing import Any

from pipelines.params.comparisons.generated import Generated
from pipelines.params.comparisons.schema import Comparison
from pipelines.params.comparisons.table import DataSet, table
from pipelines.params.corpora import Reds

_OWN_CLIPS = DataSet()


def of(corpus: str, comparison: Comparison, generated: Generated) -> DataSet:
    """The conventions of a corpus. They are empty unless it is a published data set."""
    if not comparison.conventions:
        return _OWN_CLIPS
    entry = generated.written.corpora[corpus]
    name = f"reds_{entry.partition}" if isinstance(entry, Reds) else entry.kind
    return table().data_sets.get(name, _OWN_CLIPS)


def fitted(recipe: dict[str, Any], data_sets: list[DataSet]) -> dict[str, Any]:
    """Return the keys of a recipe as they must be for a training on these data sets."""
    keys = dict(recipe)
    for data_set in data_sets:
        keys |= data_set.training
        for name, most in data_set.largest_sample.items():
            keys[name] = min(keys[name], most)
    return keys

"""Gives a comparison the papers' conventions for the published data sets among its corpora."""

from __future__ import annotations

from pathlib import PurePosixPath
from typing import Any

from pipelines.params.comparisons.generated import Generated
from pipelines.params.comparisons.schema import Comparison
from pipelines.params.comparisons.table import DataSet, table
from pipelines.params.corpora import Reds, Vimeo90k

_OWN_CLIPS = DataSet()

_VIMEO_TEST_FOLDER = "vimeo_test_clean"
"""The folder of the publisher's archive that has only the test clips of Vimeo-90K."""


def of(corpus: str, comparison: Comparison, generated: Generated) -> DataSet:
    """The conventions of a corpus. They are empty unless it is a published data set."""
    entry = generated.written.corpora.get(corpus)  # that of a pretraining is generated
    if entry is None or not comparison.conventions:
        return _OWN_CLIPS
    name: str = entry.kind
    if isinstance(entry, Reds):
        name = f"reds_{entry.partition}"
    elif isinstance(entry, Vimeo90k) and PurePosixPath(entry.source).name == _VIMEO_TEST_FOLDER:
        name = "vimeo90k_t"
    return table().data_sets.get(name, _OWN_CLIPS)


def fitted(recipe: dict[str, Any], data_sets: list[DataSet]) -> dict[str, Any]:
    """Return the keys of a recipe as they must be for a training on these data sets."""
    keys = dict(recipe)
    for data_set in data_sets:
        keys |= data_set.training
        for name, most in data_set.largest_sample.items():
            keys[name] = min(keys[name], most)
    return keys

"""Finds the descriptors that may be similar to given ones, without comparing all pairs."""

from __future__ import annotations

import numpy as np

from pipelines.clips.repeats import buckets

_TABLES = 40
_BITS = 22
"""Two descriptors share a bucket in some table with a probability of 98 % if their cosine is 0.95,
of 99.99 % if it is 0.98, and of 0.001 % if it is 0."""


class Neighbours:
    """Hash tables of the descriptors `vectors`, (N, 144); see `clips.repeats`."""

    def __init__(self, vectors: np.ndarray) -> None:
        keys = buckets(vectors, _TABLES, _BITS).ravel()
        order = np.argsort(keys)
        self._keys = keys[order]
        self._rows = order // _TABLES

    def of(self, others: np.ndarray) -> np.ndarray:
        """The rows of `vectors` that share a bucket with any of the descriptors `others`, sorted."""
        keys = np.unique(buckets(others, _TABLES, _BITS))
        starts = self._keys.searchsorted(keys)
        stops = self._keys.searchsorted(keys, "right")
        is_found = np.zeros(len(self._rows) // _TABLES, bool)
        is_filled = starts < stops
        for start, stop in zip(starts[is_filled], stops[is_filled], strict=True):
            is_found[self._rows[start:stop]] = True
        return np.flatnonzero(is_found)

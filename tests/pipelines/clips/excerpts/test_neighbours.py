"""The search for repeats finds similar descriptors, and compares few others."""

import numpy as np

from pipelines.clips.excerpts.neighbours import Neighbours
from pipelines.clips.repeats import DESCRIPTOR


def unit(vectors):
    return (vectors / np.linalg.norm(vectors, axis=-1, keepdims=True)).astype(np.float32)


def test_copies_are_found_among_few_others():
    random = np.random.default_rng(0)
    vectors = unit(random.normal(size=(5000, DESCRIPTOR)))
    copies = unit(vectors[:100] + 0.2 * unit(random.normal(size=(100, DESCRIPTOR))))
    found = Neighbours(vectors).of(copies)
    similar = np.flatnonzero((vectors @ copies.T).max(-1) > 0.95)
    assert len(similar) == 100 and set(similar) <= set(found) and len(found) < 130

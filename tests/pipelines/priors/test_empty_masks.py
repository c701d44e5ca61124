"""The warning about a segmenter that finds no mask."""

from __future__ import annotations

import numpy as np
import pytest

from pipelines.priors import computed, masks
from tests.support import choices


@pytest.mark.parametrize(("counts", "warns"), [([0, 0], True), ([0, 1], False)])
def test_only_a_clip_without_any_mask_is_warned_of(counts, warns, caplog):
    worker = masks.Masks(choices.systems().priors["segments"], "cpu")
    found = iter((np.ones((count, 8, 8), bool), np.ones(count, np.float32)) for count in counts)
    worker._segment = lambda frame: next(found)
    _, priors = computed.with_priors(worker, ["masks"], np.zeros((2, 8, 8, 3), np.uint8), (8, 8))
    assert [planes.any() for planes in priors["masks"]] == [count > 0 for count in counts]
    assert ("no frame has a mask" in caplog.text) == warns

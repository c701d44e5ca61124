"""The stage `measure` can count the operations of every small network of a comparison."""

import pytest

import models
from pipelines import weights
from pipelines.params.comparisons.table import table
from pipelines.restoring.cost import cost


@pytest.mark.slow
@pytest.mark.sampled(3)
@pytest.mark.parametrize("method", table().methods)
def test_larger_frames_cost_more(method):
    shipped = weights.find(table().methods[method].small.weights)
    network = models.create(shipped.network, **shipped.options)
    small, large = (cost(network, side, side)["gmacs"] for side in (32, 64))
    assert 0 < small < large

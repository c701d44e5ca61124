"""Learning rates against closed forms."""

from __future__ import annotations

import pytest
import torch
from hypothesis import given, settings
from hypothesis import strategies as st

from pipelines.params import Period
from pipelines.training.optimisation.schedules import cosine, rate
from tests.support.moving import schedule


def test_cosine_is_its_closed_form() -> None:
    assert cosine(0, 300, 2e-4, 1e-7) == 2e-4
    assert cosine(300, 300, 2e-4, 1e-7) == pytest.approx(1e-7)
    assert cosine(150, 300, 2e-4, 1e-7) == pytest.approx((2e-4 + 1e-7) / 2)
    parameter = torch.nn.Parameter(torch.zeros(1))
    optimiser = torch.optim.SGD([parameter], 2e-4)
    reference = torch.optim.lr_scheduler.CosineAnnealingLR(optimiser, 300, 1e-7)
    for step in range(300):
        assert cosine(step, 300, 2e-4, 1e-7) == pytest.approx(reference.get_last_lr()[0], rel=1e-6)
        optimiser.step()
        reference.step()


@settings(max_examples=30)
@given(
    periods=st.lists(st.tuples(st.integers(1, 12), st.floats(0.05, 1)), min_size=1, max_size=4),
    factor=st.sampled_from([1.0, 0.125]),
)
def test_the_rate_restarts_with_every_period(
    periods: list[tuple[int, float]], factor: float
) -> None:
    """Compared with PyTorch's cosine schedule, restarted for each period."""
    iterations = sum(length for length, _ in periods)
    recipe = schedule(
        iterations=iterations,
        periods=[Period(iterations=length, weight=weight) for length, weight in periods],
    )
    expected = []
    for length, weight in periods:
        above = recipe.rate * factor - recipe.final_rate
        optimiser = torch.optim.SGD(
            [torch.nn.Parameter(torch.zeros(1))], recipe.final_rate + weight * above
        )
        cosines = torch.optim.lr_scheduler.CosineAnnealingLR(optimiser, length, recipe.final_rate)
        for _ in range(length):
            expected.append(cosines.get_last_lr()[0])
            optimiser.step()
            cosines.step()
    assert [rate(recipe, iterations, step, factor) for step in range(iterations)] == pytest.approx(
        expected, rel=1e-6
    )
    assert rate(recipe, iterations, iterations, factor) == pytest.approx(recipe.final_rate)


def test_without_periods_the_rate_is_one_cosine() -> None:
    recipe = schedule(iterations=7)
    for step in range(8):
        assert rate(recipe, 7, step, 0.5) == cosine(step, 7, recipe.rate * 0.5, recipe.final_rate)

"""The validation of recurrent networks on a long clip."""

from __future__ import annotations

import pytest
import torch
from torch import Tensor

import models
from pipelines.clips.store import Store
from pipelines.training.batches.samplers import Stored
from pipelines.training.restoration import Restoration
from pipelines.training.validation.long_clip import LongClip, describe
from tests.support.moving import training


class Drifting(models.Network):
    """Interpolates frames in time, and adds an error that grows by `drift` from frame to frame."""

    def __init__(self, drift: float, time_scale: int, priors: tuple[str, ...]) -> None:
        super().__init__()
        self.drift, self.time_scale, self.priors = drift, time_scale, priors

    def forward(self, clip: Tensor, **priors: Tensor) -> Tensor:
        assert all(priors[name].shape[1] == clip.shape[1] for name in self.priors)
        times = torch.arange(self.output_frames(clip.shape[1])) / self.time_scale
        frames = (clip[:, times.floor().long()] + clip[:, times.ceil().long()]) / 2
        return frames + self.drift * times.view(-1, 1, 1, 1)


@pytest.mark.parametrize(("time_scale", "priors"), [(1, ()), (2, ()), (1, ("motion",))])
def test_only_a_growing_error_is_reported(time_scale: int, priors: tuple[str, ...]) -> None:
    lr = torch.rand(3, 3, 8, 8, generator=torch.Generator().manual_seed(0)) / 2
    given = {name: lr for name in priors}
    hr = Drifting(0, time_scale, ())(lr[None])[0] - 0.02
    long = LongClip({"lr": lr, "hr": hr, **given})
    assert long.loss(Drifting(0, time_scale, priors)) == 0 and not describe(0)
    # The error grows from 0.0208 in the second repetition to 0.04 in the last.
    loss = long.loss(Drifting(2e-4, time_scale, priors))
    assert loss == pytest.approx(5.7, abs=0.3) and "diverges" in describe(loss)[0]


@pytest.mark.parametrize(
    ("name", "recurrent"), [("lite", True), ("dap_64", True), ("safmn", False)]
)
def test_only_recurrent_networks_get_one(hr: Store, lr: Store, name: str, recurrent: bool) -> None:
    recipe = training(groups=[])
    task = Restoration(models.create(name), recipe, Stored(recipe, hr, lr))
    assert (LongClip.of(task) is not None) == recurrent


class WithOwnLoss(models.Network):
    """A user's recurrent network whose own loss needs the ground truth."""

    name, scale, lookahead, needs_truth = "mine", 4, 0, True

    def __init__(self) -> None:
        super().__init__()
        self.layer = torch.nn.Conv2d(3, 48, 1)


def test_a_users_network_gets_one_even_if_it_learns_from_the_truth(hr: Store, lr: Store) -> None:
    recipe = training(groups=[])
    assert LongClip.of(Restoration(WithOwnLoss(), recipe, Stored(recipe, hr, lr))) is not None

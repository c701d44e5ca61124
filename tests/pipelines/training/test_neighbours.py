"""A training measures its gain from neighbouring frames, and is not changed by that."""

from __future__ import annotations

import math

import numpy as np
import pytest
import torch
from torch import nn
from torch.nn import functional as F

import models
from pipelines import networks, params
from pipelines.training import history, loop
from pipelines.training.batches.samplers import Stored
from pipelines.training.neighbours import Neighbours
from pipelines.training.restoration import Restoration
from pipelines.training.state import final_weights
from tests.pipelines.training.test_foreign import add, root  # noqa: F401
from tests.pipelines.training.test_priors_follow import pans  # noqa: F401
from tests.support import moving
from tests.support.pans import Witness

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("one_thread")]

FRAMES = 5
OF_AVERAGING = 10 * math.log10(FRAMES)


class Averager(models.Network):
    """Mixes each frame with the mean of all, and adds noise of the strength `samples`."""

    scale = 2

    def __init__(self, share, window=None, samples=0.0):
        super().__init__()
        self.share, self.window, self.samples = nn.Parameter(torch.tensor(share)), window, samples

    def forward(self, clip):
        mixed = clip.lerp(clip.mean(1, keepdim=True), self.share)
        mixed = mixed + self.samples * torch.randn_like(mixed)
        restored = F.interpolate(mixed, scale_factor=(1, 2, 2))
        return restored[:, self.window // 2] if self.window else restored


PLAIN = """
import torch
from torch import nn

class Net(nn.Module):
    def __init__(self, needs_motion=False):
        super().__init__()
        self.gain, self.needs_motion = nn.Parameter(torch.ones(())), needs_motion
        self.generator = torch.Generator().manual_seed(0)

    def forward(self, clip):
        if self.needs_motion and torch.equal(clip[:, 0], clip[:, 1]):
            raise ZeroDivisionError("nothing moves")
        noisy = self.gain * clip + 0.02 * torch.randn(clip.shape, generator=self.generator)
        return noisy.repeat_interleave(2, -1).repeat_interleave(2, -2)
"""


@pytest.fixture
def plain(root):  # noqa: F811
    """Creates a user's network, which draws from a generator of its own."""
    (root / "networks/sampling.py").write_text(PLAIN)

    def create(takes="clip", **options):
        network = {"class": "networks/sampling.py:Net", "scale": 2, "takes": takes}
        if "sampling" not in params.load().methods:
            add(root, "sampling", network=network, options=options)
        return networks.create("sampling", **params.load().methods["sampling"]["quick"].arguments)

    return create


@pytest.fixture(scope="module")
def noisy(tmp_path_factory):
    """HR and LR stores of still scenes, with new noise in every LR frame."""
    random = np.random.default_rng(0)
    hr, lr = {}, {}
    for split in "train", "validation":
        scene = random.integers(80, 176, (64, 64, 3))
        frames = (scene + random.normal(0, 15, (FRAMES, 64, 64, 3))).round().astype(np.uint8)
        hr[split] = split, [{"rgb": scene.astype(np.uint8).repeat(2, 0).repeat(2, 1)}] * FRAMES
        lr[split] = split, [{"rgb": frame} for frame in frames]
    folder = tmp_path_factory.mktemp("noisy")
    return moving.store(folder / "hr", hr), moving.store(folder / "lr", lr)


def fit(network, stores, priors=None, **changes):
    """Return the logged validations by step, the fields of the record, and the final weights."""
    values = {"iterations": 2, "validate_every": 1, "rate": 1e-6, "final_rate": 1e-6, "ema": None}
    values |= {"groups": [], "clip_length": FRAMES, "crop": 12, "batch": 1}
    recipe = moving.training(**values | changes)
    task = Restoration(network, recipe, Stored(recipe, *stores, priors))
    logged = {}
    state = loop.fit(
        task, recipe, on_validate=lambda step, metrics, _: logged.update({step: metrics})
    )
    return logged, history.of_state(state, recipe), final_weights(state)


@pytest.mark.parametrize("window", [None, FRAMES])
def test_averaging_noisy_frames_gains_what_theory_says(noisy, window):
    logged, record, _ = fit(Averager(1.0, window), noisy)
    assert logged[0]["neighbours_gain"] == pytest.approx(OF_AVERAGING, abs=0.3)
    assert record["neighbours_gain"] == pytest.approx(OF_AVERAGING, abs=0.3)


def test_the_record_has_the_gain_of_the_kept_weights(noisy):
    """The first step of Adam takes the share from 0 to 1, and its momentum then far beyond."""
    logged, record, weights = fit(Averager(0.0), noisy, rate=1.0, final_rate=1.0, keep="best")
    assert logged[0]["neighbours_gain"] == 0 and logged[2]["psnr"] < logged[1]["psnr"] - 2
    assert weights["share"].item() == pytest.approx(1, abs=0.01)
    assert record["neighbours_gain"] == pytest.approx(OF_AVERAGING, abs=0.3)
    assert record["history"]["psnr"] == [logged[step]["psnr"] for step in (0, 1, 2)]


def test_a_spacing_that_is_not_in_the_key_is_not_in_the_record(noisy):
    assert fit(Averager(0.5), noisy)[1] == fit(Averager(0.5), noisy, validate_every=2)[1]


def test_a_network_that_samples_gets_the_same_noise_twice(noisy, plain):
    assert fit(Averager(0.0, samples=0.05), noisy)[0][0]["neighbours_gain"] == 0
    assert fit(plain(), noisy)[1]["neighbours_gain"] == 0


@pytest.mark.parametrize("is_users", [False, True])
def test_the_training_is_the_same_without_it(noisy, plain, is_users, monkeypatch):
    def trained():
        torch.manual_seed(0)
        network = plain() if is_users else Averager(0.0, samples=0.05)
        _, record, weights = fit(network, noisy, rate=0.1, keep="best")
        return record["history"], [each.tolist() for each in weights.values()], torch.rand(1)

    measured = trained()
    monkeypatch.setattr(Neighbours, "of", lambda task: None)
    assert trained() == measured


@pytest.mark.parametrize(("prior", "window"), [("flow", None), ("motion", 3)])
def test_the_flow_fits_the_copies(pans, prior, window):  # noqa: F811
    hr, lr, flow = pans
    network = Witness(prior, window)
    _, record, _ = fit(network, (hr, lr), {prior: flow}, clip_length=window or FRAMES)
    assert record["neighbours_gain"] == 0 and set(network.shares) == {1}


def test_a_single_image_has_no_neighbours(noisy, plain):
    assert "neighbours_gain" not in fit(plain("image"), noisy)[1]
    assert "neighbours_gain" not in fit(Averager(1.0), noisy, clip_length=1)[1]


def test_a_users_network_that_fails_on_copies_is_still_trained(noisy, plain, capsys, caplog):
    _, record, _ = fit(plain(needs_motion=True), noisy)
    assert list(record) == ["history"]
    assert "nothing moves" in capsys.readouterr().err + caplog.text

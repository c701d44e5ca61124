"""A user's network or metric treats a clip alike, whichever clips came before it."""

import random

import numpy as np
import pytest
import torch

from models import Network
from models.common import foreign, registry
from pipelines import networks
from pipelines.evaluation import protocols
from pipelines.evaluation.metrics import own_metric
from pipelines.evaluation.score import Scorer
from pipelines.own_code import OwnCodeError
from pipelines.params import OwnMetric
from pipelines.restoring.devices import gpu_allowed
from pipelines.support.machine import cuda

STILL = torch.zeros(1, 4, 3, 8, 8)
MOVING = torch.linspace(0, 1, 4).view(1, 4, 1, 1, 1).expand(1, 4, 3, 8, 8)


class Latched(Network):
    """Like BasicSR's BasicVSR++, it notes that a clip is its own mirror image, and never forgets."""

    def __init__(self, noisy=False):
        super().__init__()
        self.noisy = noisy
        self.mirrored = False
        self.steps = 0

    def forward(self, clip):
        self.steps += 1
        if torch.equal(clip, clip.flip(1)):
            self.mirrored = True
        noise = random.random() + np.random.rand() + torch.rand(()) if self.noisy else 0
        return noise + (clip.flip(1) if self.mirrored else clip)


@pytest.fixture
def latched(monkeypatch):
    monkeypatch.setitem(registry._IMPORTED, "latched", Latched)
    return lambda **options: networks.create("latched", **options)


def test_a_still_clip_does_not_spoil_the_next(latched):
    network = latched().eval()
    network.learn(STILL)
    assert torch.equal(network(MOVING), MOVING)


def test_a_flag_stays_set_in_a_training_but_not_in_its_copy(latched):
    network = latched().train()
    network.learn(STILL)
    assert torch.equal(network(MOVING), MOVING.flip(1))
    assert torch.equal(networks.duplicate(network).eval()(MOVING), MOVING)


def test_a_training_keeps_its_counters(latched):
    network = latched()
    for _ in range(3):
        network.train()(MOVING)
        network.eval()(MOVING)
    assert network.steps == 3


def test_a_network_draws_alike_for_every_clip_and_leaves_the_generators_alone(latched):
    network = latched(noisy=True).eval()
    first = network(MOVING)
    random.random(), np.random.rand(), torch.rand(())
    state = torch.get_rng_state()
    assert torch.equal(network(MOVING), first)
    assert torch.equal(torch.get_rng_state(), state)


def test_a_network_for_luma_is_not_told_to_pad():
    with pytest.raises(RuntimeError) as caught:
        torch.nn.Conv2d(1, 4, 3)(STILL[0])
    assert "gets 3 channels, RGB, but takes 1" in foreign.remedy_for(caught.value)


def test_no_gpu_is_used_if_none_is_asked_for(monkeypatch):
    monkeypatch.setattr(cuda, "usable", lambda: True)
    monkeypatch.setenv("VSR_GPUS", "0")
    assert not gpu_allowed()


METRICS = """
class Count:
    def __init__(self):
        self.frames = 0
    def __call__(self, frame):
        self.frames += 1
        return self.frames
def fails_on_black(frame):
    return 1 / frame.max().item()
def nan_on_black(frame):
    return frame.max() / frame.max()
def as_dict(frame):
    return {"score": 1}
def needs_large_frames(frame):
    assert frame.shape[-2] > 500
    return 1
"""


@pytest.fixture
def entry(tmp_path, monkeypatch):
    """Make a function of `METRICS` the workspace's metric `mine`, and return its entry."""
    (tmp_path / "networks").mkdir()
    (tmp_path / "networks/mine.py").write_text(METRICS)
    (tmp_path / "dvc.yaml").touch()
    monkeypatch.chdir(tmp_path)

    def define(name):
        keys = {"takes": "frame", "reference": False, "better": "lower"}
        keys["code"] = f"networks/mine.py:{name}"
        (tmp_path / "params.yaml").write_text(f"metrics: {{mine: {keys}}}")
        return OwnMetric(**keys)

    return define


def score(*levels):
    scorer = Scorer("clip", len(levels), protocols.get("y"), ["mine"], lenient=True)
    for level in levels:
        frame = np.full((16, 16, 3), level, np.uint8)
        scorer.add(frame, frame)
    return scorer.finish()


def test_a_metric_keeps_its_state_within_a_clip_only(entry):
    entry("Count")
    assert [score(9, 9, 9).values["mine"] for _ in range(2)] == [2, 2]


def test_an_exception_of_a_metric_is_never_a_skipped_frame(entry):
    entry("fails_on_black")
    with pytest.raises(OwnCodeError, match=r"frame 1.*ZeroDivisionError.*mine.py, line 9"):
        score(9, 0, 9)


def test_a_frame_without_a_finite_value_is_counted_as_missing(entry):
    entry("nan_on_black")
    assert score(9, 0, 9).left_out["mine"].frames == 1


def test_the_trial_of_a_metric_names_a_wrong_type_but_accepts_a_minimum_size(entry):
    own_metric.try_metric(entry("needs_large_frames"), None)
    with pytest.raises(OwnCodeError, match="a dict with the keys 'score' instead of one number"):
        own_metric.try_metric(entry("as_dict"), None)

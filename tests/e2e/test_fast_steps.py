"""A step stays on the device and is replayed as a graph: on the pretend device, and on a GPU."""

from __future__ import annotations

import importlib
import math
from concurrent.futures import ProcessPoolExecutor

import pytest
import torch

from benchmarks.gpu import tasks
from pipelines.support.errors import Diverged
from pipelines.support.machine import graphs
from tests.support.processes import context

pytestmark = pytest.mark.slow

ON_GPU = [pytest.mark.gpu, pytest.mark.skipif(not torch.cuda.is_available(), reason="needs a GPU")]
on_both = pytest.mark.parametrize("device", ["pretend", pytest.param("cuda", marks=ON_GPU)])
on_gpu = pytest.mark.parametrize("device", [pytest.param("cuda", marks=ON_GPU)])

GRAPH = "as a CUDA graph"
MUON = {"optimiser": {"kind": "muon", "betas": [0.95, 0.99], "decay": 0.05}}
CRITIC = {
    "network": "unet_discriminator",
    "options": {"channels": 4},
    "rate": 1e-3,
    "schedule": "constant",
    "ema": None,
    "clip_gradients": None,
} | MUON
GAN = {"kind": "adversarial", "weight": 0.1, "form": "vanilla", "discriminator": CRITIC}
ADVERSARIAL = {"losses": [{"kind": "l1", "weight": 1}, GAN]}
RECIPES = {
    "adam": {"ema": 0.9},
    "muon": MUON,
    "recompute": {"recompute": True},
    "thawing": {"groups": [{"prefix": "fusion.", "rate": 1, "frozen": 3}]},
}


def _run(*arguments):
    return importlib.import_module("tests.support.devices.fast_steps").run(*arguments)


@pytest.fixture(scope="module")
def process():
    with ProcessPoolExecutor(1, mp_context=context) as pool:
        yield pool


@pytest.fixture
def call(device, process):
    """Calls a function of `fast_steps.py`. The pretend device needs a process of its own."""
    if device == "pretend":
        return lambda *arguments: process.submit(_run, device, *arguments).result()
    return lambda *arguments: _run(device, *arguments)


@pytest.fixture(scope="module")
def stores(tmp_path_factory):
    folder = tmp_path_factory.mktemp("stores")
    tasks.write_stores(folder)
    return folder


def assert_alike(device, apart, losses):
    """The pretend device computes the same bits. A GPU sums in another order in every run."""
    assert apart <= (0 if device == "pretend" else 0.1)
    assert losses[0] == pytest.approx(losses[1], rel=0 if device == "pretend" else 1e-3, abs=0)
    assert len(losses[0]) == 14


@on_both
@pytest.mark.parametrize(
    ("recipe", "microbatch"), [("adam", 2), ("muon", None), ("recompute", None), ("thawing", None)]
)
def test_a_replayed_training_ends_as_a_plain_one(call, device, recipe, microbatch):
    way, apart, losses = call("beside_plain", "basicvsr_dis", RECIPES[recipe], microbatch)
    assert way == GRAPH
    assert_alike(device, apart, losses)


@on_both
def test_both_learners_of_an_adversarial_training_are_replayed(call, device):
    way, apart, losses = call("beside_plain", "safmn", ADVERSARIAL, 2)
    assert way == GRAPH
    assert_alike(device, apart, losses)


@on_both
@pytest.mark.parametrize(
    ("habit", "reason"),
    [
        (None, None),
        ("counts", "it changes `self.calls`"),
        ("draws", "it draws random numbers on the host"),
        ("reads", "it cannot be captured"),
        ("assigns", "it changes"),
        ("scheduled", "reads the number of the step"),
    ],
)
def test_a_users_network_is_replayed_only_if_that_changes_nothing(call, device, habit, reason):
    way, apart, losses = call("beside_plain", habit, {})
    assert (way.startswith("not as") and reason in way) if reason else way == GRAPH
    assert_alike(device, apart, losses)


@on_gpu
def test_a_deformable_convolution_is_replayed(call, device):
    way, apart, losses = call("beside_plain", "edvr_m", {"clip_length": 3})
    assert way == GRAPH
    assert_alike(device, apart, losses)


def test_one_small_wrong_gradient_fails_a_proof():
    right = [torch.ones(1000), torch.full((3,), 1e-3)]
    wrong = [torch.ones(1000), torch.zeros(3)]
    assert graphs.difference(wrong, right) < graphs.TOLERANCE
    assert graphs.worst_part(wrong, right) > 0.9 and graphs.worst_part(right, right) == 0


@on_gpu
def test_a_training_goes_on_after_cuda_has_spoiled_a_capture(call, device):
    way, apart, losses = call("beside_plain", "waits", {})
    assert "it cannot be captured" in way
    assert_alike(device, apart, losses)


@on_both
def test_a_long_training_tries_channels_last(call):
    way, apart, _ = call("beside_plain", "basicvsr_dis", {"ema": 0.9}, None, math.inf)
    assert way == f"{GRAPH}; channels last" and apart < 0.1


@on_gpu
def test_a_very_long_training_tries_compilation(call):
    way, apart, _ = call("beside_plain", "basicvsr_dis", {"ema": 0.9}, None, 1e-9)
    assert way == f"{GRAPH}; channels last; compiled" and apart < 0.1


@on_both
def test_a_replayed_training_resumes(call, device):
    apart, way = call("resumed", "basicvsr_dis", MUON)
    assert way == GRAPH and apart <= (0 if device == "pretend" else 0.01)


@on_both
@pytest.mark.parametrize("recipe", ["adam", "muon"])
def test_a_loss_that_is_not_finite_is_explained_later_and_never_saved(call, recipe):
    error, logged, saved, is_sound = call("with_a_damaged_sample", RECIPES[recipe], 7)
    assert isinstance(error, Diverged)
    assert "at step 7 " in str(error) and "its input lr is not finite" in str(error)
    assert logged == [1, 2, 3, 4, 5, 6, 7] and not saved and is_sound
    assert call("with_a_damaged_sample", RECIPES[recipe], 7, 0)[2] == [1, 2, 3, 4, 5, 6, 7]


@on_both
def test_the_parts_of_a_network_are_replayed_in_reduced_precision(call, device):
    levels, replays = call("restored_with_graphs", "basicvsr_dis", "bfloat16")
    assert levels <= (0 if device == "pretend" else 1) and replays >= 2 * 9
    assert call("restored_with_graphs", "basicvsr_dis", "float32")[1] == 0


STAGES = [
    (method, size, stage)
    for size in tasks.SIZES
    for method in tasks.METHODS
    for stage in range(tasks.stages(method, size))
]


@pytest.mark.parametrize("device", ["pretend"])
@pytest.mark.parametrize(("method", "size", "stage"), STAGES)
def test_no_step_of_a_comparison_waits_or_uploads(call, method, size, stage, stores):
    assert call("host_traffic", method, size, stage, stores) == (GRAPH, [])


@on_gpu
@pytest.mark.parametrize("method", tasks.METHODS)
def test_a_published_method_trains_resumes_and_restores(call, method, stores):
    steps, frames = call("published", method, stores)
    assert steps == [3] * tasks.stages(method, "published")
    assert frames.shape == (9 if method == "ada_vsr" else 5, 384, 384, 3) and frames.std() > 0

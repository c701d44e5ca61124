"""The counts of operations, against closed forms and independent counts, and their times on a GPU."""

from __future__ import annotations

import pytest
import torch
from torch import nn

from pipelines import params
from pipelines.restoring import cost
from pipelines.training.costs import counts, memory
from pipelines.training.costs.counter import counting
from pipelines.training.costs.gpu import Timing, measured_gpu
from pipelines.training.costs.work import Work
from tests.support.networks.tiny_networks import TINY


def published(method: str, name: str) -> tuple[dict[str, object], params.Training]:
    """A profile's options, and its recipe with samples of 15 frames of 64×64."""
    profile = params.load().methods[method][name]
    assert profile.training
    return profile.options, profile.training.model_copy(update={"crop": 64, "clip_length": 15})


def test_convolutions_have_their_closed_form() -> None:
    with torch.device("meta"):
        layers = nn.Sequential(
            nn.Conv2d(3, 8, 3, padding=1),
            nn.Conv2d(8, 8, 5, padding=2, groups=8),
            nn.ConvTranspose2d(8, 4, 2, stride=2),
            nn.Linear(20, 7),
        )
        x = torch.empty(2, 3, 10, 10)
    with counting() as counter:
        layers(x).sum().backward()
    # Each layer has a forward pass and two gradients, but the input needs no gradient.
    multiplications = 200 * (2 * 3 * 8 * 9 + 3 * 8 * 25 + 3 * 8 * 4 * 4)
    assert counter.work.convolutions == 2 * multiplications
    assert counter.work.products == 2 * 3 * (2 * 4 * 20) * 20 * 7


def test_views_launch_nothing_and_broadcasts_are_read_once() -> None:
    x, row = torch.empty(10, 10, device="meta"), torch.empty(10, device="meta")
    with counting() as counter:
        (x.t() + row.expand(10, 10)).view(10, 10, 1)
    assert counter.work == Work(traffic=4 * (100 + 10 + 100), kernels=1)


def test_the_memory_in_half_precision_is_what_autocast_keeps() -> None:
    def network() -> nn.Module:
        return nn.Sequential(*(each for _ in range(9) for each in (nn.Linear(8, 8), nn.ReLU())))

    saved = {}

    def note(tensor: torch.Tensor) -> torch.Tensor:
        saved[tensor.data_ptr()] = tensor.nbytes
        return tensor

    with torch.autocast("cpu"), torch.autograd.graph.saved_tensors_hooks(note, lambda each: each):
        kept = network()(torch.rand(4096, 8))
    with counting() as counter:
        network().to("meta")(torch.empty(4096, 8, device="meta"))
    assert kept.dtype == torch.bfloat16
    assert counter.half_peak == pytest.approx(sum(saved.values()), rel=0.25)
    assert counter.peak > 1.7 * counter.half_peak


@pytest.mark.slow
@pytest.mark.parametrize(
    ("method", "profile", "tflop"), [("basicvsr", "published", 19), ("rdg", "video", 0.9)]
)
def test_a_published_step_is_three_forward_passes(method: str, profile: str, tflop: float) -> None:
    """The figures were counted on a CPU, as three times the forward pass of 8 samples."""
    step = counts.of_step(method, *published(method, profile)).step(8, 8)
    assert step.flop == pytest.approx(tflop * 1e12, rel=0.03)


@pytest.mark.slow
def test_sampling_in_a_step_costs_what_storing_the_latents_does() -> None:
    profile = params.load().methods["sdatc_mini"]["compared"]
    assert profile.training
    options, recipe = profile.options, profile.training.model_copy(update={"clip_length": 3})
    sampling, given = (counts.of_step("sdatc_mini", options, recipe, it) for it in (True, False))
    shape = 3, recipe.crop, recipe.crop
    once, twice = (
        counts.of_latents("sdatc_mini", options | {"steps": times * options["steps"]}, shape)
        for times in (1, 2)
    )
    # The difference leaves out the condition, which a step computes either way.
    assert sampling.work.flop - given.work.flop == pytest.approx(twice.work.flop - once.work.flop)
    assert sampling.work.flop > given.work.flop


@pytest.mark.slow
@pytest.mark.parametrize("method", ["basicvsr", "edvr_m"])
def test_restoring_agrees_with_the_operations_of_the_report(method: str) -> None:
    network = memory.network_without_weights(method, TINY[method])
    passes = params.Passes(window=40, overlap=0)
    counted = counts.of_restoring(method, TINY[method], (40, 32, 32), 4, passes).work.flop
    assert counted == pytest.approx(40 * 2e9 * cost.cost(network, 32, 32, 40)["gmacs"], rel=0.01)


def test_the_formula_is_recovered_from_timings_that_follow_it() -> None:
    gpu = measured_gpu()

    def seconds(work: Work) -> float:
        ideal = work.flop / gpu.tf32 + work.traffic / gpu.bandwidth
        return 2.5 * ideal + 1e-5 * work.kernels + work.products / gpu.float32

    *timed, other = Work(1e13, 0, 1e11, 1e4), Work(1e9, 1e9, 1e8, 1e3), Work(0, 1e14, 1e12, 5e4)
    timings = [Timing(precision="torch_default", work=it, seconds=seconds(it)) for it in timed]
    fitted = gpu.model_copy(update={"timings": timings})
    assert fitted.seconds(other, "torch_default") == pytest.approx(seconds(other))
    by_precision = [fitted.seconds(timed[0], each) for each in ("float16", "tf32", "float32")]
    assert by_precision == sorted(set(by_precision))


def test_a_timed_step_gets_its_measured_time() -> None:
    gpu = measured_gpu()
    for timing in gpu.timings:
        if correction := gpu.correction(timing.step_of, timing.precision):
            estimated = gpu.seconds(timing.work, timing.precision)
            assert correction * estimated == pytest.approx(timing.seconds, rel=0.2)
    assert gpu.correction("basicvsr.published", "torch_default")
    assert gpu.correction("mine.published", "torch_default") is None

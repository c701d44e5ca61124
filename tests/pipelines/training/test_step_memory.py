"""The estimate of the memory that a training step takes."""

from __future__ import annotations

import json
import re
from typing import Any

import pytest
import torch
from torch.nn import functional as F

from benchmarks import step_memory
from models.common.frozen import Frozen
from pipelines import networks, params
from pipelines.restoring.meta_counters import Allocations
from pipelines.training.costs import counter
from pipelines.training.costs.memory import RESERVE, Memory, estimate
from tests.support.front_door import Vsr, error
from tests.support.moving import training
from tests.support.networks.space_time import meta
from tests.support.networks.tiny_networks import TINY

pytestmark = pytest.mark.usefixtures("narrow_flow_network")

L1 = {"kind": "l1", "weight": 1}


def total(method: str, recipe: params.Training) -> int:
    found = estimate(method, TINY[method], recipe)
    return found.networks + found.sample


def test_views_share_memory_and_autograd_keeps_it() -> None:
    for _ in range(2):  # the second time from remembered shapes
        with Allocations() as allocations:
            weight = torch.empty(100, device="meta", requires_grad=True)
            allocations.reset_peak()
            loss = (weight * 2).view(10, 10).t().relu_().sum()
            assert allocations.kept == 400 + 400 + 4
            del loss
            assert (allocations.kept, allocations.peak) == (400, 404)


@pytest.mark.slow
@pytest.mark.sampled(3)
@pytest.mark.filterwarnings("ignore:.*Profiler clears events")
@pytest.mark.parametrize(
    ("method", "changes"),
    [("basicvsr", {}), ("basicvsr", {"recompute": True}), ("safmn", {"mirror": True})],
)
def test_the_estimate_is_what_a_real_training_allocates(
    method: str, changes: dict[str, Any]
) -> None:
    recipe = step_memory.shortened(training(crop=32, clip_length=2, **changes))
    assert total(method, recipe) == pytest.approx(
        step_memory.measured(method, TINY[method], recipe), rel=0.1
    )


@pytest.mark.slow
def test_bytes_counted_per_parameter() -> None:
    size = sum(
        parameter.nbytes for parameter in networks.create("safmn", **TINY["safmn"]).parameters()
    )
    for ema, copies in (None, 4), (0.9, 5):
        assert (
            estimate("safmn", TINY["safmn"], training(groups=[], ema=ema)).networks == copies * size
        )


@pytest.mark.slow
def test_a_perceptual_loss_counts_without_its_file() -> None:
    vgg = {"kind": "perceptual", "weight": 1, "weights": "vgg19", "layers": {"conv1_2": 1}}
    plain, with_vgg = (
        estimate("safmn", TINY["safmn"], training(groups=[], losses=terms))
        for terms in ([L1], [L1, vgg])
    )
    assert with_vgg.networks - plain.networks == pytest.approx(4 * 9 * 64 * (3 + 64), rel=0.01)
    assert with_vgg.sample - plain.sample > 2 * 4 * 3 * 64 * 32 * 32  # the features of both clips


@pytest.mark.slow
def test_a_discriminator_and_an_inner_loop_count() -> None:
    gan = params.load().methods["realesrgan"]["small"].training
    assert gan is not None
    assert total("realesrgan", gan) > 1.5 * total(
        "realesrgan", gan.model_copy(update={"losses": gan.losses[:1]})
    )
    assert total("ada_vsr", meta(2, 2, crop=16)) > total("ada_vsr", meta(2, 1, crop=16))


@pytest.mark.slow
def test_a_frozen_part_counts_once(monkeypatch: pytest.MonkeyPatch) -> None:
    create = networks.create

    def with_part(name: str, **options: Any) -> Any:
        network = create(name, **options)
        network.frozen = {"vae": Frozen("vae", blank=lambda: torch.nn.Linear(32, 32, bias=False))}
        network.register_forward_hook(
            lambda _, x, y: network.frozen["vae"].module(y)(network.frozen["vae"].module(y)(y))
        )
        return network

    plain = estimate("safmn", TINY["safmn"], training(groups=[]))
    monkeypatch.setattr(networks, "create", with_part)
    assert (
        estimate("safmn", TINY["safmn"], training(groups=[])).networks
        == plain.networks + 4 * 32 * 32
    )


def test_attention_keeps_no_scores() -> None:
    with Allocations() as allocations:
        x = torch.empty(1, 2, 1024, 8, device="meta", requires_grad=True)
        attended = counter.fused(F.scaled_dot_product_attention)(x, x, x)
        assert attended.shape == x.shape and allocations.kept < 3 * x.nbytes


def test_samples_at_a_time() -> None:
    size = RESERVE / 1e9 + 2
    assert [Memory(10**9, 10**9).samples(size + more) for more in (-2, -0.1, 0, 3.5)] == [
        0,
        0,
        1,
        4,
    ]


@pytest.mark.slow
def test_the_card_of_a_profile(vsr: Vsr) -> None:
    command = ("card", "safmn", "--lr", "16x16", "--profile")
    found, small = (
        json.loads(vsr(*command, "small", "--json").out),
        params.load().methods["safmn"]["small"],
    )
    assert small.training is not None
    assert Memory(found["networks_bytes"], found["sample_bytes"]) == estimate(
        "safmn", small.options, small.training
    )
    assert found["networks_bytes"] == 20 * found["parameters"]
    assert f"{found['batch']} in 24 GB" in vsr(*command, "small").out
    assert "unknown profile of safmn 'smal': did you mean 'small'?" in error(vsr(*command, "smal"))
    assert vsr("card", "bicubic", "--profile", "published").out.endswith(
        "for a profile with its own `training`.\n"
    )


@pytest.mark.slow
def test_the_docs_have_every_published_recipe(capsys: pytest.CaptureFixture[str]) -> None:
    page = (params.ROOT / "benchmarks/README.md").read_text()
    section = page.partition("## The memory of a training step")[2].partition("\n## ")[0]
    fitting = re.findall(r"`(\w+)`", section.partition("fits 24 GB for")[2].partition(".")[0])
    listed = re.findall(r"^\| `(\w+)` \| \d", section, re.MULTILINE)
    assert sorted(fitting + listed) == sorted(step_memory.published())
    step_memory.main(["rdg_s"])
    (row,) = (line for line in capsys.readouterr().out.splitlines() if "`published`" in line)
    assert re.sub(r" [^|]*`published`[^|]*\|", "", row) in page.splitlines()

"""BasicVSR, BasicVSR++ and RealBasicVSR at ×2 and ×1."""

from __future__ import annotations

from pathlib import Path

import pytest
import torch
from torch.nn import functional as F

import models
from models import Network
from pipelines.clips.store import Store
from pipelines.training.batches.samplers import Degraded
from pipelines.training.restoration import Restoration
from pipelines.training.starts.initial import initialise_near_base
from tests.support.checkpoint_files import in_mmagic, same
from tests.support.moving import training

pytestmark = pytest.mark.usefixtures("one_thread", "narrow_flow_network")

SMALL = {
    "basicvsr": {},
    "realbasicvsr": {"cleaning_blocks": 1},
    "basicvsr_plusplus": {"outer_blocks": 1, "groups": 2},
}
each = pytest.mark.parametrize(
    ("name", "scale"), [(name, scale) for name in SMALL for scale in (2, 1)]
)


def small(name: str, scale: int, **options: object) -> Network:
    torch.manual_seed(0)
    return models.create(
        name, channels=4, blocks=1, upsample_channels=6, scale=scale, **SMALL[name], **options
    ).eval()


@each
def test_without_a_residual_frames_are_interpolated(name: str, scale: int) -> None:
    network, clip = small(name, scale), torch.rand(1, 3, 3, 9, 14)
    initialise_near_base(network)
    assert torch.allclose(
        network(clip)[0], F.interpolate(clip[0], scale_factor=scale, mode="bilinear"), atol=1e-6
    )


@each
def test_checkpoints_of_others_are_recognised(name: str, scale: int, tmp_path: Path) -> None:
    network = small(name, scale)
    for layer in ("upconv1", "upconv2") if scale == 2 else ("upconv1",):
        state = {
            in_mmagic(key.replace("upconv1", layer)): value
            for key, value in network.state_dict().items()
        }
        torch.save({"state_dict": state}, tmp_path / "net.pth")
        loaded = models.load(tmp_path / "net.pth")
        assert (loaded.name, loaded.options) == (name, network.options) and same(network, loaded)


@pytest.mark.sampled(3)
@each
def test_fixed_scale_networks_learn_from_degraded_crops(name: str, scale: int, hr: Store) -> None:
    recipe = training(groups=[], degradation=[{"op": "bicubic", "scale": scale}], batch=2)
    network, crops = small(name, scale).train(), Degraded(recipe, hr)
    Restoration(network, recipe, crops)  # which checks that they fit together
    batch, optimiser, losses = (
        crops.batch(0, range(2)),
        torch.optim.Adam(network.parameters(), 2e-3),
        [],
    )
    for _ in range(6):
        optimiser.zero_grad()
        losses.append(F.l1_loss(network.learn(batch["lr"])["restored"], batch["hr"]))
        losses[-1].backward()
        optimiser.step()
    assert losses[-1] < losses[0] and all(
        parameter.grad is not None for parameter in network.parameters()
    )


def test_given_flow_is_reduced_with_the_frames() -> None:
    network, clip, seen = (
        small("basicvsr_plusplus", 1, flow="given"),
        torch.rand(1, 2, 3, 10, 15),
        [],
    )
    network.deform_align["forward_1"].register_forward_pre_hook(
        lambda module, inputs: seen.append(inputs[2])
    )
    assert network(clip, flow=torch.full((1, 2, 4, 10, 15), 6.0)).shape == clip.shape
    assert torch.equal(seen[0], torch.full((1, 2, 3, 4), 1.5))


def test_other_scales_are_refused() -> None:
    for name in SMALL:
        with pytest.raises(ValueError, match=f"'scale' of {name} is 3: give 4, 2 or 1"):
            small(name, 3)

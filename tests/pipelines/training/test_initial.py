"""Initial weights of networks: near the bicubic base, or for flow."""

from __future__ import annotations

import pytest
import torch
from torch.nn import functional as F

import models
from models.common import priming
from models.common.blocks import LEAK
from pipelines.clips.store import Store
from pipelines.support.errors import VSRError
from pipelines.training.starts.flow import flow_task
from pipelines.training.starts.initial import initialise_near_base
from pipelines.training.tasks import initial_network, restoration_task
from tests.support import choices
from tests.support.moving import schedule, training
from tests.support.states import equal as same_state

pytestmark = pytest.mark.usefixtures("one_thread")


def test_initial_weights_are_near_the_base(hr: Store, lr: Store) -> None:
    """`near_base` starts at bicubic with features in all layers but the last, `default` from
    PyTorch's default weights.
    """
    options = {"channels": 8, "blocks": 1, "upsample_channels": 8, "base": "bicubic"}
    near = training(initial="near_base")
    clip = torch.rand(1, 3, 3, 8, 8)
    network = restoration_task("basicvsr", options, near, hr.path, lr.path).network
    difference = (network(clip) - models.create("bicubic", scale=4)(clip)).abs().mean().item()
    assert difference < 1e-7
    seen: list[float] = []
    network.conv_last.register_forward_pre_hook(lambda layer, x: seen.append(x[0].std().item()))
    network(clip)
    assert all(0.05 < spread < 5 for spread in seen) and not network.conv_last.weight.any()
    torch.manual_seed(0)
    plain = models.create("basicvsr", **options)
    published = restoration_task("basicvsr", options, training(), hr.path, lr.path).network
    assert same_state(dict(plain.state_dict()), dict(published.state_dict()))


@pytest.mark.parametrize("name", ["basicvsr", "dap_64", "edvr_m", "rdg_s", "ada_vsr"])
def test_a_primed_network_begins_at_its_base_with_other_weights(name: str) -> None:
    options = choices.shipped()["methods"][name]["compared_v2"]["options"]
    near, primed = (
        initial_network(name, options, training(initial=initial), None)
        for initial in ("near_base", "primed")
    )
    assert not primed.last.weight.any()
    assert not same_state(dict(near.state_dict()), dict(primed.state_dict()))


def test_a_primed_recurrent_layer_ignores_brightness_and_averages_edges_over_time() -> None:
    weight, frame = torch.empty(8, 11, 3, 3), torch.rand(1, 3, 8, 8)
    priming.set_memory(weight)

    def response(steps: int, frame: torch.Tensor) -> torch.Tensor:
        state = torch.zeros(1, 8, 8, 8)
        for _ in range(steps):
            state = F.leaky_relu(F.conv2d(torch.cat([frame, state], 1), weight, padding=1), LEAK)
        return (state[0, :4] - state[0, 4:])[:, 1:-1, 1:-1]

    first, third = response(1, frame), response(3, frame)
    torch.testing.assert_close(response(1, frame + 0.3), first, atol=1e-4, rtol=0)
    series = 1 + priming.MEMORY + priming.MEMORY**2
    torch.testing.assert_close(third, torch.cat([series * first[:2], first[2:]]), atol=1e-4, rtol=0)


OPTIONS = {
    "basicvsr_plusplus": {
        "channels": 8,
        "blocks": 1,
        "outer_blocks": 1,
        "groups": 2,
        "upsample_channels": 8,
    },
    "edvr_m": {
        "channels": 8,
        "frames": 3,
        "extraction_blocks": 1,
        "reconstruction_blocks": 1,
        "groups": 2,
        "upsample_channels": 8,
    },
    "seem_basicvsr": {"channels": 8, "blocks": 1, "upsample_channels": 8},
    "basicvsr_metasr": {"channels": 8, "blocks": 1, "hidden": 16},
    "basicvsr_liif": {"channels": 8, "blocks": 1, "hidden": 16},
    "basicvsr_lte": {"channels": 8, "blocks": 1, "hidden": 16},
    "basicvsr_dcgu": {"channels": 8, "blocks": 1, "hidden": 16},
}


@pytest.mark.slow
@pytest.mark.sampled(2)
@pytest.mark.parametrize("name", OPTIONS)
def test_initialisation_keeps_zero_layers(name: str) -> None:
    """Layers that start at zero stay so. The first residual is zero, and after a few steps all
    layers have gradients.
    """
    torch.manual_seed(0)
    network = models.create(name, **OPTIONS[name], base="bicubic")
    still = {
        key
        for key, value in network.state_dict().items()
        if key.endswith("weight") and not value.any()
    }
    initialise_near_base(network)
    (last,) = (key for key, module in network.named_modules() if module is network.last)
    zero = {
        key
        for key, value in network.state_dict().items()
        if key.endswith("weight") and not value.any()
    }
    assert zero == still | {f"{last}.weight"}
    clip = torch.rand(1, 3, 3, 8, 8)
    priors = {name: torch.rand(1, 3, 64, 8, 8).round() for name in network.priors}
    base = models.create("bicubic", scale=4)(clip)
    truth = base if network.window is None else base[:, 1]
    assert torch.equal(network(clip, **priors), truth)
    optimiser = torch.optim.Adam(network.parameters(), lr=1e-3)
    for _ in range(2):
        optimiser.zero_grad()
        (network(clip, **priors) - truth - 0.1 * clip.mean()).square().mean().backward()
        optimiser.step()
    earlier = [
        parameter
        for key, parameter in network.named_parameters()
        if "extract" in key or "trunk.main.0" in key
    ]
    assert earlier and all(
        parameter.grad is not None and parameter.grad.any() for parameter in earlier
    )


def test_near_base_needs_the_last_layer() -> None:
    with pytest.raises(
        VSRError,
        match="`initial: near_base` needs the last convolution or linear layer of bicubic as its attribute `last`",
    ):
        initialise_near_base(models.create("bicubic"))


def test_initial_flow_weights_respond_to_differences(hr: Store, truth: Store) -> None:
    """The first layer responds much more to differences between frames than to their common part."""
    task = flow_task("spynet", {}, schedule(crop=16, clip_length=2), hr.path, truth.path)
    first = task.network.basic_module[5].basic_module[0].weight  # type: ignore[union-attr,index]
    ref, supp = first[:, :3].detach(), first[:, 3:6].detach()  # type: ignore[index]
    assert ((ref - supp).std() / (ref + supp).std()).item() == pytest.approx(8, rel=0.05)
    flow = task.network(torch.rand(1, 3, 32, 32), torch.rand(1, 3, 32, 32))
    assert 0 < flow.abs().mean() < 5
    with pytest.raises(VSRError, match="bicubic is not a flow network"):
        flow_task("bicubic", {}, schedule(crop=16, clip_length=2), hr.path, truth.path)

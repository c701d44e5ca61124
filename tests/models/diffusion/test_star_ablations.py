"""The rows of STAR's Table 3: gates in the spatial Transformers, the temporal ones, or neither."""

import json

import pytest
import torch

import models
from models.checkpoints import identify
from models.diffusion.star.liem import SpatialGate, TemporalGate
from pipelines.training import saved_network
from pipelines.training.starts.warm_start import begin_with
from tests.support.networks.tiny_networks import example, run, small

pytestmark = pytest.mark.usefixtures("one_thread")

STAR = {"channels": [4], "attention": [True], "blocks": 1, "head": 4, "groups": 2}


@pytest.mark.parametrize(
    ("local", "kept", "dropped"),
    [("spatial", SpatialGate, TemporalGate), ("temporal", TemporalGate, SpatialGate)],
)
def test_one_kind_of_gate_is_both_with_the_other_kind_open(local, kept, dropped):
    both, one = small("star_mini").float(), small("star_mini", local=local).float()
    assert not one.load_state_dict(both.state_dict(), strict=False).missing_keys
    inputs = example(both)
    gated = run(both, inputs)
    for module in both.modules():
        if isinstance(module, dropped):
            module.register_forward_hook(lambda module, inputs, gates: torch.ones_like(gates))
    assert torch.equal(run(one, inputs), run(both, inputs))
    assert not torch.equal(run(one, inputs), gated)

    gates = [module.conv1.weight for module in one.modules() if isinstance(module, kept)]
    before = [gate.clone() for gate in gates]
    optimiser, truth = torch.optim.Adam(one.train().parameters()), torch.rand_like(gated)
    for _ in range(2):
        optimiser.zero_grad()
        one.learn(inputs[0], truth=truth)["residual"].backward()
        optimiser.step()
    assert gates and not any(map(torch.equal, gates, before, strict=True))


@pytest.mark.parametrize("options", [{"local": "spatial"}, {"local": "temporal"}, {"liem": "none"}])
def test_a_row_starts_from_a_network_with_all_gates(options, tmp_path):
    start, network = models.create("star", **STAR), models.create("star", **STAR, **options)
    saved_network.write(tmp_path / "start", start, {"name": "start", "notes": ["random"]})
    assert not begin_with(network, tmp_path / "start").missing
    assert network.state_dict().keys() < start.state_dict().keys()
    stored = start.state_dict()
    assert all(torch.equal(value, stored[name]) for name, value in network.state_dict().items())
    assert "local" not in json.loads(identify(start))["options"]

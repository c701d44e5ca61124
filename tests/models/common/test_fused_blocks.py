"""The blocks that `use_native` swaps in, against the plain ones in float64."""

import copy
import pickle

import pytest
import torch
from torch import nn

from models import safmn, smfanet
from models.backbones import rdg
from models.native.convolution import use_native

BLOCKS = {
    "safmn": (lambda: safmn.Block(8, entry=False), [8]),
    "smfanet": (lambda: smfanet.Block(8), [8]),
    "rdg encoder": (lambda: rdg.EncodeLayer(8, "release"), [8]),
    "rdg encoder of the paper": (lambda: rdg.EncodeLayer(8, "paper"), [8]),
    "rdg decoder": (lambda: rdg.DecodeLayer(8), [8, 6, 1, 8, 2]),
}


@pytest.mark.parametrize("batch", [1, 2])
@pytest.mark.parametrize("name", BLOCKS)
def test_values_and_gradients_are_those_of_the_plain_block(name, batch):
    torch.manual_seed(0)
    make, widths = BLOCKS[name]
    fast = make()
    plain = copy.deepcopy(fast).double()
    use_native(fast)
    fast = pickle.loads(pickle.dumps(fast))
    assert sum("native.blocks" in type(part).__module__ for part in fast.children()) >= 2
    inputs = [torch.randn(batch, 19, 33, width).permute(0, 3, 1, 2) for width in widths]
    expected = plain(*(x.double() for x in inputs))
    with torch.no_grad():
        assert torch.allclose(fast(*inputs).double(), expected, atol=1e-4)
    expected.square().mean().backward()
    fast(*inputs).square().mean().backward()
    for ours, exact in zip(fast.parameters(), plain.parameters(), strict=True):
        if exact.requires_grad:
            assert torch.allclose(ours.grad.double(), exact.grad, atol=1e-5)


def test_a_users_subclass_or_namesake_keeps_its_forward():
    subclass = type("Mine", (rdg.CCM,), {})
    namesake = type("CCM", (nn.Identity,), {"__module__": "mine.rdg"})
    network = nn.Sequential(subclass(4), namesake())
    use_native(network)
    assert [type(block) for block in network] == [subclass, namesake]

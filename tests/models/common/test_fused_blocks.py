"""The blocks that `use_native` swaps in, against the plain ones in float64."""

import copy
import pickle

import pytest
import torch
from torch import nn

from models import safmn, smfanet
from models.backbones import rdg
from models.diffusion.star import video_unet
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


@pytest.mark.parametrize("layout", [torch.contiguous_format, torch.channels_last])
@pytest.mark.parametrize(
    ("clips", "frames", "channels", "size"),
    [(1, 1, 4, (1, 1)), (2, 3, 20, (5, 7)), (1, 4, 64, (2, 9)), (1, 2, 68, (3, 3))],
)
def test_stars_blocks_are_the_plain_ones(clips, frames, channels, size, layout):
    torch.manual_seed(0)
    x = torch.randn(clips * frames, channels, *size).contiguous(memory_format=layout)
    conditioning = video_unet.Conditioning(None, None, frames)
    for fast, features, *others in (
        (video_unet.TemporalConv(channels, 1), x, conditioning),
        (video_unet.GatedGELU(channels, 4 * channels), x.flatten(2).mT),
    ):
        for parameter in fast.eval().parameters():
            nn.init.normal_(parameter, std=0.3)
        expected = copy.deepcopy(fast).double()(features.double(), *others)
        use_native(fast)
        assert "native.blocks" in type(fast).__module__
        assert fast(features, *others).requires_grad
        with torch.no_grad():
            assert torch.allclose(fast(features, *others).double(), expected, atol=1e-4)

"""Attention and the channels-last layers against PyTorch's operators in float64."""

import copy
from contextlib import nullcontext

import pytest
import torch
from torch import nn
from torch.nn import functional as F

from models.common import attention, deform
from models.diffusion.sdatc.prompts import ChannelNorm
from models.diffusion.tiling import tiled
from models.native.routine import disabled, supported
from tests.models.common.test_native import assert_close, native, with_gradients

pytestmark = pytest.mark.skipif(not supported(), reason="needs a processor with AVX2")


@pytest.fixture(autouse=True)
def seeded():
    torch.manual_seed(0)


@pytest.mark.parametrize(
    ("heads", "head", "queries", "keys"),
    [(8, 2, 5, 5), (3, 1, 2, 8), (3, 4, 7, 1), (2, 16, 5, 5), (1, 64, 9, 3), (2, 6, 9, 9)]
    + [(3, 3, 2, 2), (2, 12, 5, 5), (2, 17, 5, 5)],
)
@pytest.mark.parametrize("engine", [nullcontext, disabled])
def test_attention_is_pytorchs(heads, head, queries, keys, engine, monkeypatch):
    monkeypatch.setattr(attention, "CACHED", 1200)
    inputs = [3 * torch.randn(4, heads, count, head) for count in (queries, keys, keys)]
    exact = with_gradients(F.scaled_dot_product_attention, *(each.double() for each in inputs))
    with engine():
        found = with_gradients(attention.attention, *inputs)
    for ours, theirs in zip(found, exact, strict=True):
        torch.testing.assert_close(ours.double(), theirs, rtol=1e-4, atol=1e-4)


def test_attention_takes_distant_logits_and_keeps_nan():
    query, key = torch.full((1, 1, 1, 2), 100.0), torch.tensor([[[[9.0, 9], [-9, -9]]]])
    assert torch.equal(attention.attention(query, key, key), key[:, :, :1])
    assert attention.attention(query * torch.nan, key, key).isnan().all()


def test_attention_with_a_bias_is_pytorchs_in_any_number_of_parts(monkeypatch):
    monkeypatch.setattr(attention, "CACHED", 2 * 2 * 3 * 9 * 9)
    bias = torch.randn(1, 2, 3, 9, 9)
    bias[..., 1, :4] = -torch.inf
    inputs = [*torch.randn(3, 5, 2, 3, 9, 6), bias]
    exact = with_gradients(F.scaled_dot_product_attention, *(each.double() for each in inputs))
    assert_close(with_gradients(attention.attention, *inputs), exact)


@pytest.mark.parametrize(
    ("layer", "shape"),
    [
        (nn.GroupNorm(8, 16), (2, 16, 9, 15)),
        (nn.GroupNorm(3, 21), (3, 21, 2, 3, 5)),
        (nn.GroupNorm(1, 3), (1, 3, 1, 2)),
        (nn.InstanceNorm2d(24), (2, 24, 9, 15)),
        (nn.LayerNorm(3), (2, 70, 3)),
        (nn.LayerNorm(12), (5, 12)),
        (ChannelNorm(24), (2, 24, 3, 5)),
        (nn.Conv1d(5, 7, 1), (3, 5, 4)),
        (nn.Conv2d(5, 7, 1), (3, 5, 4, 2)),
        (nn.Conv2d(5, 7, 3, padding=1), (4, 5, 9, 8)),
        (nn.Conv3d(5, 7, (3, 1, 1), padding=(1, 0, 0)), (2, 5, 4, 3, 2)),
    ],
    ids=str,
)
def test_a_layer_keeps_its_values_and_gradients(layer, shape):
    for parameter in layer.parameters():
        nn.init.normal_(parameter)
    fast, x = native(layer), torch.randn(shape) + 10
    assert type(fast) is not type(layer)
    exact = with_gradients(copy.deepcopy(layer).double(), x.double())
    assert_close(with_gradients(fast, x), exact)


@pytest.mark.parametrize("layer", [nn.GroupNorm(2, 6), nn.LayerNorm(4)], ids=str)
def test_the_gradient_of_a_normalisation_has_a_gradient(layer):
    def slope(layer):
        return lambda x: torch.autograd.grad(layer(x).sin().sum(), x, create_graph=True)[0]

    x = torch.randn(2, 6, 3, 4)
    found = with_gradients(slope(native(layer)), x)
    assert_close(found, with_gradients(slope(layer.double()), x.double()))


def test_deformable_groups_that_fill_no_whole_vectors():
    given = [torch.randn(2, count, 5, 6) for count in (24, 36, 18)]
    given += torch.randn(3, 24, 3, 3), torch.randn(3)
    exact = with_gradients(deform.by_operator, *(each.double() for each in given))
    assert_close(with_gradients(deform.by_padded_gather, *given), exact)


@torch.inference_mode()
def test_tiles_are_normalised_by_the_statistics_of_their_frame():
    layer, x = nn.GroupNorm(2, 4), torch.randn(1, 4, 8, 8) + torch.arange(8)
    assert_close([tiled(native(layer), [x], side=4, margin=0)], [layer(x)])


def test_dropout_drops_the_same_values_of_a_channels_last_clip():
    clip, layer = torch.randn(2, 3, 4, 5, 6), nn.Dropout(0.3)
    torch.manual_seed(1)
    expected = layer(clip)
    torch.manual_seed(1)
    found = native(layer)(clip.contiguous(memory_format=torch.channels_last_3d))
    assert torch.equal(found, expected)

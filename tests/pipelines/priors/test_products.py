"""The products of priors against PyTorch's own in float64."""

from __future__ import annotations

import copy

import pytest
import torch
import torch.nn.functional as F
from torch import nn

from pipelines.priors import products


@pytest.mark.parametrize("rows", [3, 2 * products.MAX_ROWS + 1])
def test_matmul_takes_transposed_factors(rows: int) -> None:
    left, right = torch.randn(2, 33, rows).mT, torch.randn(2, 70, 33).mT
    with torch.inference_mode():
        found = products.matmul(left, right)
    torch.testing.assert_close(found.double(), left.double() @ right.double(), atol=1e-4, rtol=0)


@pytest.mark.parametrize("gradients", [False, True])
def test_a_linear_layer_applies_gelu_or_adds(gradients: bool) -> None:
    layer, x, skip = nn.Linear(19, 7), 3 * torch.randn(2, 5, 19), torch.randn(2, 7, 5).mT
    exact = copy.deepcopy(layer).double()(x.double())
    products.use_onednn(layer)
    with torch.set_grad_enabled(gradients):
        found = layer(x), layer(x, gelu=True), layer(x, skip=skip)
    for ours, expected in zip(found, (exact, F.gelu(exact), exact + skip), strict=True):
        torch.testing.assert_close(ours.double(), expected, atol=1e-5, rtol=0)


def test_attention_to_many_keys() -> None:
    queries = torch.randn(2, products.QUERIES + 3, 2, 8).transpose(1, 2)
    keys, values = torch.randn(2, products.MIN_KEYS, 2, 2, 8).transpose(1, 3).unbind(2)
    with torch.inference_mode():
        found = products.attention(queries, keys, values, None)
    exact = F.scaled_dot_product_attention(queries.double(), keys.double(), values.double())
    torch.testing.assert_close(found.double(), exact, atol=1e-5, rtol=0)

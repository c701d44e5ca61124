"""Matrix products at the speed of the processor, in float32 on a CPU while gradients are off.

PyTorch leaves them to MKL, which takes slower paths on AMD's processors. Its other library, oneDNN,
does not, and finishes a layer's results while they are in registers. PyTorch offers that only in
the private operators of its compiler.
"""

from __future__ import annotations

import itertools

import torch
import torch.nn.functional as F
from torch import Tensor, nn

from models.native.routine import inferring

MIN_PRODUCTS = 2**21
"""A call of oneDNN pays off for so many multiplications."""

MAX_ROWS = 512
"""Of a call by `matmul`. oneDNN cannot write into a tensor, so its result is held twice."""

MIN_KEYS, QUERIES = 1024, 128
"""oneDNN attends to at least so many keys, with so many queries at a time."""


def matmul(left: Tensor, right: Tensor) -> Tensor:
    """Return `left @ right` of (P, M, K) and (P, K, N), up to rounding."""
    if not _has_onednn(left, right) or left.shape[1] * right[0].numel() < MIN_PRODUCTS:
        return left @ right
    out = left.new_empty(*left.shape[:2], right.shape[2])
    for product, rows, columns in zip(out, left, right, strict=True):
        for target, part in zip(product.split(MAX_ROWS), rows.split(MAX_ROWS), strict=True):
            target.copy_(linear(part, columns.T))
    return out


def linear(x: Tensor, weight: Tensor, bias: Tensor | None = None) -> Tensor:
    """Return `F.linear(x, weight, bias)`, up to rounding."""
    if not _has_onednn(x, weight):
        return F.linear(x, weight, bias)
    return _apply(x, weight, bias)


def attention(queries: Tensor, keys: Tensor, values: Tensor, bias: Tensor | None) -> Tensor:
    """Return `F.scaled_dot_product_attention` of (N, heads, L, C) each, up to rounding."""
    if bias is not None or keys.shape[2] < MIN_KEYS or not _has_onednn(queries, keys, values):
        return F.scaled_dot_product_attention(queries, keys, values, bias)
    out = torch.empty_like(queries)
    scale = queries.shape[3] ** -0.5
    for head in itertools.product(*map(range, queries.shape[:2])):
        to_logits, to_values = _packed(keys[head] * scale), _packed(values[head].T)
        for target, part in zip(
            out[head].split(QUERIES), queries[head].split(QUERIES), strict=True
        ):
            target.copy_(_apply(_apply(part, to_logits).softmax(1), to_values))
    return out


class Linear(nn.Linear):
    """A linear layer that also keeps its weights in oneDNN's order, so they must not change."""

    _weights: Tensor | None = None

    def forward(self, x: Tensor, gelu: bool = False, skip: Tensor | None = None) -> Tensor:
        """Apply the layer, then either GELU or add `skip`, which has the shape of the result."""
        if not _has_onednn(x, self.weight):
            out = super().forward(x)
            # Not in place: under autocast, the sum keeps the float32 of `skip`.
            return F.gelu(out) if gelu else out if skip is None else out + skip
        if self._weights is None:
            self._weights = _packed(self.weight.detach())
        if skip is None:
            return _apply(x, self._weights, self.bias, gelu)
        out = torch.ops.mkldnn._linear_pointwise.binary(x, skip, self._weights, self.bias, "add")
        return out


def use_onednn(network: nn.Module) -> None:
    """Swap the linear layers of a network that is never trained for `Linear`, in place."""
    for module in network.modules():
        if type(module) is nn.Linear:
            module.__class__ = Linear


def _has_onednn(*tensors: Tensor) -> bool:
    # `inferring` is false under releases of PyTorch whose private parts are unknown.
    return inferring(*tensors) and torch.backends.mkldnn.is_available()


def _packed(weight: Tensor) -> Tensor:
    packed: Tensor = torch.ops.mkldnn._reorder_linear_weight(weight.contiguous())
    return packed


def _apply(x: Tensor, weight: Tensor, bias: Tensor | None = None, gelu: bool = False) -> Tensor:
    last: tuple[str, list[float], str] = ("gelu", [], "none") if gelu else ("none", [], "")
    out: Tensor = torch.ops.mkldnn._linear_pointwise(x, weight, bias, *last)
    return out

"""Matrix products at the speed of the processor, in float32 on a CPU while gradients are off.

PyTorch leaves them to MKL, which takes slower paths on AMD's processors. Its other library, oneDNN,
does not, and finishes a layer's results while they are in registers. PyTorch offers that only in
the private operators of its compiler.
"""

from __future__ import annotations

import torch
import torch.nn.functional as F
from torch import Tensor, nn

from models.native.routine import inferring

MIN_PRODUCTS = 2**21
"""A call of oneDNN pays off for so many multiplications."""

MAX_ROWS = 512
"""Of a call by `matmul`. oneDNN cannot write into a tensor, so its result is held twice."""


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
    out: Tensor = torch.ops.mkldnn._linear_pointwise(x, weight, bias, "none", [], "")
    return out


class Linear(nn.Linear):
    """A linear layer that also keeps its weights in oneDNN's order, so they must not change."""

    _packed: Tensor | None = None

    def forward(self, x: Tensor, gelu: bool = False, skip: Tensor | None = None) -> Tensor:
        """Apply the layer, then either GELU or add `skip`, which has the shape of the result."""
        if not _has_onednn(x, self.weight):
            out = super().forward(x)
            return F.gelu(out) if gelu else out if skip is None else out.add_(skip)
        operators = torch.ops.mkldnn
        if self._packed is None:
            self._packed = operators._reorder_linear_weight(self.weight.detach())
        if skip is None:
            last = ("gelu", [], "none") if gelu else ("none", [], "")
            out = operators._linear_pointwise(x, self._packed, self.bias, *last)
        else:
            out = operators._linear_pointwise.binary(x, skip, self._packed, self.bias, "add")
        return out


def use_onednn(network: nn.Module) -> None:
    """Swap the linear layers of a network that is never trained for `Linear`, in place."""
    for module in network.modules():
        if type(module) is nn.Linear:
            module.__class__ = Linear


def _has_onednn(*tensors: Tensor) -> bool:
    # `inferring` is false under releases of PyTorch whose private parts are unknown.
    return inferring(*tensors) and torch.backends.mkldnn.is_available()  # type: ignore[no-untyped-call]

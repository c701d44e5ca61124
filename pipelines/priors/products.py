"""Matrix products at the speed of the processor.

PyTorch's library for x86, MKL, takes slower paths on AMD's processors. NumPy's OpenBLAS does not.
"""

from __future__ import annotations

from functools import cache

import numpy as np
import torch
from threadpoolctl import ThreadpoolController
from torch import Tensor

from models.native.routine import inferring


def matmul(left: Tensor, right: Tensor) -> Tensor:
    """Return `left @ right` of (…, M, K) and (…, K, N), up to rounding.

    NumPy computes it in float32 on one thread of a CPU while gradients are off. With more threads,
    those of the two libraries would compete for the cores.
    """
    if not inferring(left, right) or torch.get_num_threads() > 1:
        return left @ right
    with _blas().limit(limits=1):
        return torch.from_numpy(np.matmul(left.detach().numpy(), right.detach().numpy()))


def linear(x: Tensor, weight: Tensor, bias: Tensor | None = None) -> Tensor:
    """Return `F.linear(x, weight, bias)`, computed by `matmul`."""
    out = matmul(x.flatten(0, -2), weight.T).unflatten(0, x.shape[:-1])
    return out if bias is None else out.add_(bias)


@cache
def _blas() -> ThreadpoolController:
    return ThreadpoolController().select(user_api="blas")

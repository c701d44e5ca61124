"""Selecting rows of a matrix, with a gradient in one pass. PyTorch calls an operator per row."""

from __future__ import annotations

import torch
from torch import Tensor
from torch.nn import functional as F

from models.native.code import Array, Code
from models.native.routine import LANES, Context, Routine, supported


def select_rows(matrix: Tensor, index: Tensor) -> Tensor:
    """`matrix[index]` of (R, C) and int64 of any shape: (..., C). Works on every device."""
    if matrix.requires_grad and supported(matrix):
        return _Rows.apply(matrix, index)
    return F.embedding(index, matrix)


class _Rows(torch.autograd.Function):
    @staticmethod
    def forward(ctx: Context, matrix: Tensor, index: Tensor) -> Tensor:
        ctx.save_for_backward(index)
        ctx.shape = matrix.shape
        return F.embedding(index, matrix)

    @staticmethod
    def backward(ctx: Context, gradient: Tensor) -> tuple[Tensor, None]:
        index, out = ctx.saved_tensors[0].flatten(), gradient.new_zeros(ctx.shape)
        gradient = gradient.reshape(len(index), -1).contiguous()
        if torch.is_grad_enabled():  # meta-learning differentiates the gradients, too
            return out.index_add(0, index, gradient), None
        _add_rows(gradient, index.int(), out)
        return out, None


@Routine
def _add_rows(code: Code, rows: Array, index: Array, out: Array) -> None:
    count, channels = rows.shape
    for _ in code.jobs(1):  # one thread keeps the order of the sums
        for row in code.range(0, count):
            for channel in code.range(0, channels, LANES):
                mask, target = (
                    code.first_lanes(channels - channel),
                    out[index[row].index()] + channel,
                )
                target.store(target.vector(mask) + (rows[row] + channel).vector(mask), mask)

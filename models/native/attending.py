"""Attention to a few tokens, such as the frames at one pixel, with gradients.

PyTorch calls a matrix library for every head of every sequence, which takes far longer than these
tiny products. Here a vector holds the channels of several heads, and each lane its head's weight.
"""

from __future__ import annotations

import math
from collections.abc import Iterator

import torch
from torch import Tensor
from torch.autograd.function import once_differentiable

from models.native.code import Array, Code, Value, Variable
from models.native.routine import LANES, Context, Routine

MAX_KEYS, MAX_HEAD = 8, 64
"""The most keys, and the most channels of a head."""


class FewKeys(torch.autograd.Function):
    """Attention of queries (N, T, C) to keys and values (N, S, C), in heads of `head` channels.

    The tensors must be `supported`, with the channels next to each other.
    """

    @staticmethod
    def forward(ctx: Context, query: Tensor, key: Tensor, value: Tensor, head: int) -> Tensor:
        out = query.new_empty(query.shape)
        _attend(query, key, value, out, head=head)
        ctx.save_for_backward(query, key, value)
        ctx.head = head
        return out

    @staticmethod
    @once_differentiable
    def backward(ctx: Context, gradient: Tensor) -> tuple[Tensor | None, ...]:
        inputs = ctx.saved_tensors
        gradients = [each.new_zeros(each.shape) for each in inputs]
        _attend_backward(*inputs, gradient.contiguous(), *gradients, head=ctx.head)
        return *gradients, None


@Routine
def _attend(code: Code, query: Array, key: Array, value: Array, out: Array, *, head: int) -> None:
    for sequence, token, heads in _queries(code, query, head):
        weights = heads.weights(query[sequence, token], key[sequence])
        totals = [Variable(code.zeros) for _ in heads.parts]
        for other in code.range(0, key.shape[1]):
            for total, part in zip(totals, heads.load(value[sequence, other]), strict=True):
                total.add_product(part, weights[other].vector())
        for total, (channel, mask) in zip(totals, heads.parts, strict=True):
            (out[sequence, token] + channel).store(total.value, mask)


@Routine
def _attend_backward(
    code: Code,
    query: Array,
    key: Array,
    value: Array,
    gradient: Array,
    of_query: Array,
    of_key: Array,
    of_value: Array,
    *,
    head: int,
) -> None:
    of_weights = code.vectors(MAX_KEYS, 1)
    for sequence, token, heads in _queries(code, query, head):
        asking, error = query[sequence, token], gradient[sequence, token]
        weights, expected = heads.weights(asking, key[sequence]), Variable(code.zeros)
        for other in code.range(0, key.shape[1]):
            of_weight = heads.dot(error, value[sequence, other])
            of_weights[other].store(of_weight)
            expected.add_product(of_weight, weights[other].vector())
        for other in code.range(0, key.shape[1]):
            weight = weights[other].vector()
            of_logit = (of_weights[other].vector() - expected.value) * weight * head**-0.5
            heads.add(of_query[sequence, token], key[sequence, other], of_logit)
            heads.add(of_key[sequence, other], asking, of_logit)
            heads.add(of_value[sequence, other], error, weight)


def _queries(code: Code, query: Array, head: int) -> Iterator[tuple[Value, Value, _Heads]]:
    """A loop over the sequences, which threads share, and their tokens and channels."""
    sequences, tokens, channels = query.shape
    together = LANES if LANES % head == 0 else head
    for sequence in code.jobs(sequences):
        for token in code.range(0, tokens):
            for first in code.range(0, channels, together):
                end = (first + together).at_most(channels)
                yield sequence, token, _Heads(code, first, end, head)


class _Heads:
    """The heads in the channels from `first` to `end`: several in one vector, or a single one.

    Attributes:
        parts: the first channel and the mask of each of their vectors.
    """

    def __init__(self, code: Code, first: Value, end: Value, head: int) -> None:
        self._code, self._head = code, head
        self._padded = 2 ** math.ceil(math.log2(head))
        starts = [first + offset for offset in range(0, self._padded, LANES)]
        self.parts = [(start, code.first_lanes(end - start)) for start in starts]

    def load(self, token: Array) -> list[Value]:
        return [(token + channel).vector(mask) for channel, mask in self.parts]

    def add(self, target: Array, token: Array, factor: Value) -> None:
        """`target += token * factor`."""
        for channel, mask in self.parts:
            before, term = ((each + channel).vector(mask) for each in (target, token))
            (target + channel).store(before.add_product(term, factor), mask)

    def dot(self, one: Array, other: Array) -> Value:
        """Every head's dot product of two tokens, in all of its lanes.

        Halves are added onto halves, which gives the same bits with vectors of any width.
        """
        terms = [left * right for left, right in zip(self.load(one), self.load(other), strict=True)]
        while half := len(terms) // 2:
            terms = [low + high for low, high in zip(terms[:half], terms[half:], strict=True)]
        total, distance = terms[0], min(self._padded, LANES)
        while distance := distance // 2:
            total += total.exchanged(distance)
        return total

    def weights(self, query: Array, keys: Array) -> Array:
        """The softmax of a query's scaled products with the keys of a sequence, a vector each."""
        code, count = self._code, keys.shape[1]
        weights = code.vectors(MAX_KEYS, 1)
        largest, total = Variable(code.zeros.like(-torch.inf)), Variable(code.zeros)
        for index in code.range(0, count):
            logit = self.dot(query, keys[0, index]) * self._head**-0.5
            weights[index].store(logit)
            largest.value = largest.value.at_least(logit)
        for index in code.range(0, count):
            weight = (weights[index].vector() - largest.value).exp()
            weights[index].store(weight)
            total.value += weight
        for index in code.range(0, count):
            weights[index].store(weights[index].vector() / total.value)
        return weights

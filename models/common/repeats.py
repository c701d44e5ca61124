"""Loops whose rounds all cost the same, so that counting the operations of one round is enough.

A sampler calls its denoiser a hundred times, and each call takes seconds even on tensors without
data.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar

_WEIGHTS: ContextVar[list[int] | None] = ContextVar("weights", default=None)


def alike[Item](rounds: Iterable[Item]) -> Iterator[Item]:
    """Yield the rounds of a loop that all cost the same; inside `abridged`, only the first.

    The shapes of the loop's results must not depend on the skipped rounds.
    """
    weights = _WEIGHTS.get()
    if weights is None:
        yield from rounds
    elif listed := list(rounds):
        weights.append(len(listed))
        try:
            yield listed[0]
        finally:
            weights.pop()


@contextmanager
def abridged() -> Iterator[list[int]]:
    """Make `alike` skip rounds during the block, to count operations on meta tensors.

    Yields:
        The lengths of the loops that are running. An operation stands for as many as their product.
    """
    weights: list[int] = []
    token = _WEIGHTS.set(weights)
    try:
        yield weights
    finally:
        _WEIGHTS.reset(token)

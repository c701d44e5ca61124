"""Estimates flow only once: for frames that two passes over a clip share, or ahead of a step."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from functools import partial

import torch
from torch import Tensor

Flows = tuple[Tensor, Tensor]
"""The flow from each frame to the next one, and back: (N, T-1, 2, H, W) each."""

Estimator = Callable[[Tensor], Flows]
"""A function that returns the `Flows` of a clip (N, T, 3, H, W) of at least two frames.

The flow of a pair of frames must depend on no other frame.
"""

_sharing: ContextVar[Callable[[Estimator, Tensor], Flows] | None] = ContextVar(
    "sharing", default=None
)


def estimate_once(estimate: Estimator, clip: Tensor) -> Flows:
    """Return `estimate(clip)`. Inside `SharedFlow.around`, reuse the previous pass's flow."""
    sharing = _sharing.get()
    return estimate(clip) if sharing is None else sharing(estimate, clip)


@contextmanager
def estimated(clip: Tensor, flows: Flows) -> Iterator[None]:
    """Make `estimate_once` return `flows` for this very tensor `clip` during the block."""

    def known(estimate: Estimator, asked: Tensor) -> Flows:
        return flows if asked is clip else estimate(asked)

    before = _sharing.set(known)
    try:
        yield
    finally:
        _sharing.reset(before)


class SharedFlow:
    """Keeps the flow of the last frames of a pass, so that the next pass need not estimate it.

    Shared frames are always a batch of their own. A pass therefore gives the same bits after an
    interruption, when their flow is not known.
    """

    def __init__(self) -> None:
        self._last: tuple[Tensor, Flows] | None = None

    @contextmanager
    def around(self, head: int, tail: int) -> Iterator[None]:
        """Make `estimate_once` share flow with the adjacent passes during the block.

        The first `head` frames of this pass may be the last ones of the previous pass. Its last
        `tail` frames are the first ones of the next pass.
        """
        before = _sharing.set(partial(self._estimate, max(head, 1), max(tail, 1)))
        try:
            yield
        finally:
            _sharing.reset(before)

    def _estimate(self, head: int, tail: int, estimate: Estimator, clip: Tensor) -> Flows:
        start = clip.shape[1] - tail
        if start < head - 1:
            return estimate(clip)
        parts = [
            part
            for part in (clip[:, :head], clip[:, head - 1 : start + 1], clip[:, start:])
            if part.shape[1] > 1
        ]
        flows = []
        for part in parts:
            if self._last and torch.equal(part, self._last[0]):
                flows.append(self._last[1])
            else:
                flows.append(estimate(part))
        self._last = (parts[-1].clone(), flows[-1]) if tail > 1 else None
        to_next, to_previous = (
            torch.cat(direction, dim=1) for direction in zip(*flows, strict=True)
        )
        return to_next, to_previous

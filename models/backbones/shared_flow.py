"""Flow of the frames that two passes over a long clip share: it is estimated in the first one, and
kept for the second.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from functools import partial

import torch
from torch import Tensor

Flows = tuple[Tensor, Tensor]
"""To the next frame and back from there, (N, T-1, 2, H, W) each."""

Estimator = Callable[[Tensor], Flows]
"""The flow of a clip (N, T, 3, H, W), with T at least 2. That of a pair of frames depends on no
other frame.
"""

_sharing: ContextVar[Callable[[Estimator, Tensor], Flows] | None] = ContextVar(
    "sharing", default=None
)


def estimate_once(estimate: Estimator, clip: Tensor) -> Flows:
    """`estimate(clip)`; within `SharedFlow.around`, without the frames whose flow is known."""
    sharing = _sharing.get()
    return estimate(clip) if sharing is None else sharing(estimate, clip)


class SharedFlow:
    """The last frames of a pass with their flow, for one network.

    Shared frames are always a batch of their own. A pass therefore gives the same bits after an
    interruption, when their flow is not known.
    """

    def __init__(self) -> None:
        self._last: tuple[Tensor, Flows] | None = None

    @contextmanager
    def around(self, head: int, tail: int) -> Iterator[None]:
        """Context of a pass whose first `head` frames may have ended the pass before it, and whose
        last `tail` frames begin the next.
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
        flows = [
            self._last[1] if self._last and torch.equal(part, self._last[0]) else estimate(part)
            for part in parts
        ]
        self._last = (parts[-1].clone(), flows[-1]) if tail > 1 else None
        to_next, to_previous = (
            torch.cat(direction, dim=1) for direction in zip(*flows, strict=True)
        )
        return to_next, to_previous

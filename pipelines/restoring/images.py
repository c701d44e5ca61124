"""Turns restored frames into images. From a GPU they travel as bytes, while it computes the next."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Iterator

import numpy as np
import torch
from torch import Tensor

from pipelines.clips.levels import rounded, to_frame
from pipelines.support.errors import VSRError

_AHEAD = 2
"""The frames that a GPU is given before the host waits for an earlier one."""


class NotFiniteFrame(VSRError):
    """A restored frame has values that are not finite."""


def to_images(frames: Iterable[Tensor], names: Iterable[str], deep: bool) -> Iterator[np.ndarray]:
    """Convert frames (3, H, W) in [0, 1], unclipped, to (H, W, 3) uint8, or uint16 if `deep`.

    Raises:
        NotFiniteFrame: the message calls the frame by its item of `names`.
    """
    on_their_way: deque[Callable[[], np.ndarray]] = deque()
    for frame, name in zip(frames, names, strict=True):
        if frame.is_cuda and not deep:
            on_their_way.append(_download(frame, name))
            if len(on_their_way) > _AHEAD:
                yield on_their_way.popleft()()
        else:
            _check(
                bool(frame.sum().isfinite()) or bool(frame.isfinite().all()), name
            )  # sums are fast
            yield to_frame(frame, deep)
    for arrive in on_their_way:
        yield arrive()


def _download(frame: Tensor, name: str) -> Callable[[], np.ndarray]:
    """Begin to copy a frame from a GPU, and return a function that waits for its image."""
    is_finite = frame.isfinite().all().to("cpu", non_blocking=True)
    levels = rounded(frame * 255).permute(1, 2, 0).contiguous().to("cpu", non_blocking=True)
    arrival = torch.cuda.current_stream(frame.device).record_event()

    def arrive() -> np.ndarray:
        arrival.synchronize()
        _check(bool(is_finite), name)
        return levels.numpy().copy()  # pinned memory is scarce, and the caller may keep all frames

    return arrive


def _check(is_finite: bool, name: str) -> None:
    if not is_finite:
        raise NotFiniteFrame(
            f"{name} has values that are not finite numbers, so the network's parameters are "
            "damaged or its training diverged: train it again or use other parameters."
        )

"""Checks a renderer's motion vectors against its frames, and names the convention that fits."""

from __future__ import annotations

import logging
from collections.abc import Sequence
from functools import partial
from itertools import islice

import cv2
import numpy as np

from pipelines.clips.store import Store
from pipelines.support.errors import VSRError

log = logging.getLogger(__name__)

CLIPS = 8
"""The clips of a corpus that are checked. A convention is that of the renderer, so a few show it."""
MIN_ERROR = 1.0
"""The mean error in 8-bit levels below which vectors fit, whatever others would achieve."""
BETTER = 0.7
"""The share of the given vectors' error that another convention must stay below."""
MUCH_BETTER = 0.5
"""Likewise for estimated flow, which also follows shadows, reflections and jitter."""

_UNEXPLAINED = (
    "its motion vectors do not fit the frames: export those to the previous frame, in pixels, with "
    "y up"
)
"""The one result of `misfit` that right vectors can have too, as where a mirror fills the frame."""

_SIGNS = {
    (1, 1): "",
    (1, -1): "have y down",
    (-1, -1): "point forward in time",
    (-1, 1): "point forward in time with y down",
}
"""Conventions by the factors that correct x and y."""

Pair = tuple[np.ndarray, np.ndarray, np.ndarray]
"""A frame's predecessor and the frame, (H, W, 3) uint8, and its `flow_backward`, (H, W, 2)."""


def spread(count: int) -> range:
    """The indices from 1 on of at most seven frames of a clip, to check with their predecessors."""
    return range(1, count, -(-count // 7))


def check(pairs: Sequence[Pair], source: str) -> None:
    """Check the motion vectors of the clip `source`, and warn if they fit no known convention.

    Raises:
        VSRError: they are zero, or in another convention.
    """
    fault = misfit(pairs)
    if fault == _UNEXPLAINED:
        log.warning(f"{source}: {fault}.")
    elif fault:
        raise VSRError(f"{source}: {fault}.")


def check_stores(frames: Store, buffers: Store) -> None:
    """`check` the first `CLIPS` clips that have vectors in `buffers`."""
    for name in islice(buffers.clips, CLIPS):
        if "flow_backward" not in buffers.columns(name):
            continue
        clip, read = frames.clip(name), partial(frames.frame, name)
        flow = partial(buffers.frame, name, column="flow_backward")
        pairs = [(read(t - 1), read(t), flow(t)) for t in spread(clip.frames)]
        check(pairs, str(clip.attributes.source))


def misfit(pairs: Sequence[Pair]) -> str | None:
    """Say what is wrong with the motion vectors of a clip, and what to do; None if they fit.

    Vectors fit if the predecessor, warped along them, is about as close to the frame as along any
    alternative. The median over the pairs decides, so a cut among them does not matter.
    """
    if not pairs:
        return None
    grey = [(_grey(before), _grey(frame), flow) for before, frame, flow in pairs]
    given = np.array([_error(*pair) for pair in grey])
    if np.median(given) < MIN_ERROR:
        return None

    def share(flows: Sequence[np.ndarray]) -> float:
        errors = [_error(*pair[:2], flow) for pair, flow in zip(grey, flows, strict=True)]
        return float(np.median(errors / np.maximum(given, MIN_ERROR)))

    height, width = grey[0][0].shape
    units = {
        (1, 1): "",
        (width, height): "are fractions of the frame",
        (width / 2, height / 2): "are in normalised device coordinates",
        (1 / 2, 1 / 2): "are in pixels of frames twice as large",
        (1 / 4, 1 / 4): "are in pixels of frames four times as large",
    }
    faults = {
        (x * across, y * down): " and ".join(filter(None, (sign, unit)))
        for (x, y), sign in _SIGNS.items()
        for (across, down), unit in units.items()
    }
    shares = {
        factors: share([flow * np.array(factors, np.float32) for *_, flow in grey])
        for factors in faults
    }
    x, y = best = min(shares, key=shares.__getitem__)
    estimated = share([_estimate(before, frame) for before, frame, _ in grey])
    # Any shorter vectors improve on wrong ones, so a convention must come near the estimate.
    if shares[best] < BETTER and shares[best] * MUCH_BETTER <= max(estimated, 0.1):
        return (
            f"its motion vectors fit the frames only if they {faults[best]}: multiply X by {x:g} "
            f"and Y by {y:g}"
        )
    if estimated >= MUCH_BETTER:
        return None
    if not any(flow.any() for *_, flow in grey):
        return (
            "its motion vectors are zero although the frames move: render them again, in Blender "
            "without motion blur"
        )
    return _UNEXPLAINED


def _grey(frame: np.ndarray) -> np.ndarray:
    """Blurred luma, since aliasing and a renderer's noise do not move with the surface."""
    return cv2.GaussianBlur(cv2.cvtColor(frame, cv2.COLOR_RGB2GRAY).astype(np.float32), (0, 0), 1)


def _error(before: np.ndarray, frame: np.ndarray, flow: np.ndarray) -> float:
    rows, columns = np.indices(frame.shape, np.float32)
    x, y = columns + flow[..., 0], rows + flow[..., 1]
    warped = cv2.remap(before, x, y, cv2.INTER_LINEAR, borderMode=cv2.BORDER_REPLICATE)
    return float(np.abs(warped - frame).mean())


def _estimate(before: np.ndarray, frame: np.ndarray) -> np.ndarray:
    """Smooth flow from the frame to its predecessor. Unlike DIS, this takes frames of any size."""
    flow = np.zeros((*frame.shape, 2), np.float32)
    return cv2.calcOpticalFlowFarneback(frame, before, flow, 0.5, 4, 21, 3, 5, 1.1, 0)

"""Checks a renderer's motion vectors against its frames, and names the convention that fits."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

import cv2
import numpy as np

from pipelines import params
from pipelines.clips.corpora.source_clips import Frames, SourceClip
from pipelines.support.errors import VSRError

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


def check_clip(pairs: Sequence[Pair], source: str, *, trusted: bool) -> None:
    """Check the motion vectors of the clip `source`, which a command is going to restore.

    Raises:
        VSRError: they are zero or in another convention; or they fit none, and are not `trusted`.
    """
    if refusal := _refusal(pairs, source, trusted, "give --trust-motion"):
        raise VSRError(refusal)


def refusal_of(corpus: params.Corpus, *listings: Sequence[SourceClip]) -> str | None:
    """Say why the motion vectors of a corpus cannot be used; None if they can, or it has none.

    The first `CLIPS` clips of each listing are read, such as the HR and the rendered LR clips.
    """
    # RDG's published data set cannot be exported again, and its layout fixes its convention.
    trusted = not isinstance(corpus, params.Footage) or bool(corpus.trust_motion)
    for clips in listings:
        for clip in clips[:CLIPS]:
            if not isinstance(clip.location, Frames) or not clip.location.buffers:
                continue
            source = f"{corpus.source}/{clip.source}"
            remedy = "add `trust_motion: true` to the corpus"
            if refusal := _refusal(_pairs_of(clip.location), source, trusted, remedy):
                return refusal
    return None


def _refusal(pairs: Sequence[Pair], source: str, trusted: bool, remedy: str) -> str | None:
    fault = misfit(pairs)
    if fault == _UNEXPLAINED:
        return None if trusted else f"{source}: {fault}, or {remedy} if they are right."
    return fault and f"{source}: {fault}."


def _pairs_of(files: Frames) -> list[Pair]:
    pairs = []
    for t in spread(len(files.names)):
        two = slice(t - 1, t + 1)
        before, frame = replace(files, names=files.names[two], buffers=files.buffers[two]).read()
        pairs.append((before["rgb"], frame["rgb"], frame["flow_backward"]))
    return pairs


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

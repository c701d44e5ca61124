"""Segmentation masks as a prior, by Segment Anything 1 or 2, or by a classical algorithm.

Columns of the store: `masks` (K, H, W) bool, with K up to `max_masks`, and `scores` (K,) float32,
the mask quality (IoU) that SAM predicts, or NaN. Masks are in descending order of area, because
methods that stack them as channels need a fixed order.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterable, Iterator

import numpy as np

from pipelines import params, weights
from pipelines.clips.store import Frame, Store
from pipelines.priors import kinds, sam
from pipelines.priors.worker import PriorWorker
from pipelines.support.machine.memory import if_out_of_memory

log = logging.getLogger(__name__)

NONE_FOUND = f"{kinds.NO_MASKS}."
"""The warning about a segmenter that finds nothing. A training on such masks is refused."""

Model = params.Sam | params.Felzenszwalb


Segmenter = Callable[[np.ndarray], tuple[np.ndarray, np.ndarray]]
"""A function that segments a frame (H, W, 3) uint8.

It returns masks (K, H, W) bool in any order, and their scores (K,) float32.
"""


class Masks(PriorWorker):
    """A worker that computes the masks of clips. It loads its weights once.

    Args:
        model: the segmentation model.
        device: where its network runs, e.g. `cpu` or `cuda`.
    """

    def __init__(self, model: Model, device: str) -> None:
        super().__init__(weights.provenance(model))
        self._model = model
        self._segment: sam.Segmenter | Segmenter = (
            sam.Segmenter(model, device) if isinstance(model, params.Sam) else _felzenszwalb(model)
        )
        if isinstance(self._segment, sam.Segmenter):
            self.precision = self._segment.precision

    def stream(self, frames: Iterable[np.ndarray], size: tuple[int, int]) -> Iterator[Frame]:
        """Yield the largest `masks` and their `scores` for each of the frames, (H, W, 3) uint8."""
        segment = self._segment
        found = (
            segment.stream(frames) if isinstance(segment, sam.Segmenter) else map(segment, frames)
        )
        remedy = "use a machine with more memory"
        if isinstance(segment, sam.Segmenter):
            remedy = "lower `batch` of this prior in params.yaml, or choose a smaller SAM"
        with if_out_of_memory(
            f"the masks of frames of {size[1]}x{size[0]} do not fit into memory: {remedy}."
        ):
            for candidates in found:
                masks, scores = largest(*candidates, self._model.max_masks)
                yield {"masks": masks, "scores": scores}

    def frame(self, frame: np.ndarray) -> Frame:
        """Segment a frame (H, W, 3) uint8; return its largest `masks` and their `scores`."""
        height, width, _ = frame.shape
        return next(self.stream([frame], (height, width)))


def largest(masks: np.ndarray, scores: np.ndarray, count: int) -> tuple[np.ndarray, np.ndarray]:
    """Return the `count` largest non-empty masks (K, H, W) and their scores, largest first.

    Ties in area are broken by the first pixel, row by row, in which two masks differ: the mask that
    contains it comes first. The score only decides between identical masks, because its last digits
    depend on the device and the order of the masks must not.
    """
    areas = masks.sum((1, 2))
    # Inverted masks, packed to bytes, sort in that order.
    outside = [np.packbits(~mask).tobytes() for mask in masks]
    order = sorted(
        np.flatnonzero(areas), key=lambda index: (-areas[index], outside[index], -scores[index])
    )[:count]
    return np.ascontiguousarray(masks[order]), scores[order].astype(np.float32)


def warn_if_none(frames: Iterable[Frame]) -> Iterator[Frame]:
    """Yield a clip's segmented frames, and log `NONE_FOUND` at the end if none of them has a mask."""
    found = False
    for frame in frames:
        found = found or len(frame["masks"]) > 0
        yield frame
    if not found:
        log.warning(NONE_FOUND)


def summary(store: Store) -> dict[str, float]:
    """Compute statistics of the masks over all frames of a store; all 0 if it has no frames.

    They are the number of masks (`masks_mean`, `masks_min`, `masks_max`), the mean share of pixels
    covered by masks (`coverage`), and the share of frames with fewer than five masks (`few`).
    """
    counts, covered = [], []
    for clip in store.clips:
        for masks in store.frames(clip, "masks"):
            counts.append(len(masks))
            covered.append(float(masks.any(0).mean()) if len(masks) else 0.0)
    if not counts:
        return dict.fromkeys(("masks_mean", "masks_min", "masks_max", "coverage", "few"), 0.0)
    return {
        "masks_mean": float(np.mean(counts)),
        "masks_min": float(min(counts)),
        "masks_max": float(max(counts)),
        "coverage": float(np.mean(covered)),
        "few": float(np.mean([count < 5 for count in counts])),
    }


def _felzenszwalb(model: params.Felzenszwalb) -> Segmenter:
    """Return a segmenter that uses Felzenszwalb's graph-based algorithm.

    Source: Felzenszwalb and Huttenlocher, "Efficient Graph-Based Image Segmentation", IJCV 2004.
    """
    from skimage.segmentation import felzenszwalb

    def segment(frame: np.ndarray) -> tuple[np.ndarray, np.ndarray]:
        labels = felzenszwalb(
            frame, scale=model.scale, sigma=model.sigma, min_size=model.min_size, channel_axis=-1
        )
        areas = np.bincount(labels.ravel())
        # A textured frame has many segments, of which only the largest are needed. `largest`
        # decides between ties.
        smallest = np.sort(areas)[::-1][: model.max_masks][-1]
        kept = np.flatnonzero(areas >= smallest)
        return labels[None] == kept[:, None, None], np.full(len(kept), np.nan, np.float32)

    return segment

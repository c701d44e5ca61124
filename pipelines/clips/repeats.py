"""Finds training clips that repeat test clips, also after re-encoding, resizing, trimming or
mirroring.

A frame is described by the low frequencies of its luma. Similar descriptors meet in hash tables of
random hyperplanes (Charikar, "Similarity Estimation Techniques from Rounding Algorithms", STOC
2002), so each frame is compared with a bounded number of others. Cropped copies are not found.

On twelve natural clips, it found all copies at 320×180 and x264 CRF 32, and none of the 132 pairs
of different clips matched.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from functools import cache

import cv2
import numpy as np

from pipelines.clips.cuts import thinned
from pipelines.clips.store import Store

MIN_SIMILARITY = 0.95
"""The least cosine between the descriptors of a frame and of its copy."""
MIN_SHARE = 0.25
"""The share of the shorter clip that must be repeated. A common title card is no repetition."""
STRIDE = 8
"""One in this many training frames is looked up among all test frames."""

_SIDE = 32
_FREQUENCIES = np.arange(1, 13)
"""The DCT frequencies in a descriptor. 0 is left out: it holds black bars and mean brightness."""
_WHITENING = np.hypot(*np.meshgrid(_FREQUENCIES, _FREQUENCIES)).astype(np.float32)
DESCRIPTOR = _WHITENING.size
"""The length of a descriptor."""
_MIRRORED = np.tile(np.float32(-1) ** _FREQUENCIES, len(_FREQUENCIES)).astype(np.float32)
"""The factors that give the descriptor of a frame with left and right swapped."""
_MIN_NORM = 100.0
"""Frames whose coefficients are about one level or less are blank, and match nothing."""
_TABLES = 24
_BITS = 18
_MAX_BUCKET = 8
"""The most test clips that a frame is compared with, per table."""


def repeats(
    training: Store, trained_on: Iterable[str], test: Store, tested: Sequence[str]
) -> dict[str, str]:
    """Find the training clips that repeat a test clip, in whole or for at least `MIN_SHARE`.

    Args:
        training, trained_on: the store of the training clips, and their names.
        test, tested: the store of the test clips, and their names.

    Returns:
        For the name of each such training clip, the name of the first test clip that it repeats.
    """
    if not tested:
        return {}
    index = _Index([_descriptors(test.frames(name)) for name in tested])
    lengths = [test.clip(name).frames for name in tested]
    stride = min(STRIDE, *lengths)
    found = {}
    for name in trained_on:
        frames = training.clip(name).frames
        times = range(min(stride, frames) // 2, frames, stride)
        descriptors = _descriptors(training.frame(name, t) for t in times)
        counts = Counter(index.matches(descriptors))
        counts |= Counter(index.matches(descriptors * _MIRRORED))  # keeps the higher counts
        for number, count in sorted(counts.items()):
            if count * stride >= MIN_SHARE * min(frames, lengths[number]):
                found[name] = tested[number]
                break
    return found


def _descriptors(frames: Iterable[np.ndarray]) -> np.ndarray:
    """Describe each frame (H, W, 3) uint8 by a unit vector of its low frequencies.

    Blank frames are left out. The result is (number of other frames, 144).
    """
    vectors = []
    for frame in frames:
        luma = cv2.cvtColor(thinned(frame), cv2.COLOR_RGB2GRAY).astype(np.float32)
        if (vector := describe(luma)) is not None:
            vectors.append(vector)
    return np.array(vectors, np.float32).reshape(-1, DESCRIPTOR)


def describe(luma: np.ndarray) -> np.ndarray | None:
    """Describe a luma (H, W) in 8-bit levels by a unit vector (144,); None if it is blank."""
    spectrum = cv2.dct(cv2.resize(luma, (_SIDE, _SIDE), interpolation=cv2.INTER_AREA))
    vector = (spectrum[np.ix_(_FREQUENCIES, _FREQUENCIES)] * _WHITENING).ravel()
    norm = np.linalg.norm(vector)
    return vector / norm if norm > _MIN_NORM else None


class _Index:
    """Finds the clips that have a frame similar to a given one, without comparing all frames.

    `clips` has the `_descriptors` of each clip. They are sorted by their hashes. A bucket keeps
    only one frame per clip, so a still scene does not fill it.
    """

    def __init__(self, clips: Sequence[np.ndarray]) -> None:
        self._vectors = np.concatenate(clips)
        lengths = list(map(len, clips))
        self._clip_of = np.repeat(np.arange(len(clips)), lengths)
        unique = [np.unique(buckets(clip), return_index=True) for clip in clips]
        starts = np.cumsum([0, *lengths[:-1]])
        keys = np.concatenate([hashes for hashes, _ in unique])
        rows = [start + first // _TABLES for start, (_, first) in zip(starts, unique, strict=True)]
        order = np.argsort(keys, kind="stable")
        self._keys = keys[order]
        self._rows = np.concatenate(rows)[order]

    def matches(self, vectors: np.ndarray) -> Iterator[int]:
        """For each descriptor in `vectors`, yield the index of every clip with a similar frame.

        A clip's index is thus yielded once for each descriptor that it matches.
        """
        for vector, hashes in zip(vectors, buckets(vectors), strict=True):
            places = self._keys.searchsorted(hashes)[:, None] + np.arange(_MAX_BUCKET)
            rows = self._rows[places[places < self._keys.searchsorted(hashes, "right")[:, None]]]
            similar = rows[self._vectors[rows] @ vector >= MIN_SIMILARITY]
            yield from set(self._clip_of[similar].tolist())


def buckets(vectors: np.ndarray, tables: int = _TABLES, bits: int = _BITS) -> np.ndarray:
    """Return each descriptor's bucket in each of so many hash tables, (T, tables).

    A table has `2 ** bits` buckets. No two tables share a bucket number, so one sorted array can
    hold them all.
    """
    sides = (vectors @ _planes(tables * bits) > 0).reshape(-1, tables, bits)
    return np.asarray(sides @ (1 << np.arange(bits)) + (np.arange(tables) << bits))


@cache
def _planes(count: int) -> np.ndarray:
    """The normals of random hyperplanes, (144, count), which are the same in every run."""
    return np.random.default_rng(0).standard_normal((DESCRIPTOR, count), np.float32)

"""Finds test clips that repeat training clips, also after re-encoding, resizing or trimming.

A frame is described by the low frequencies of its luma. Similar descriptors meet in hash tables of
random hyperplanes (Charikar, "Similarity Estimation Techniques from Rounding Algorithms", STOC
2002), so each frame is compared with a bounded number of others. Cropped or mirrored copies are not
found.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence

import cv2
import numpy as np

from pipelines.clips.cuts import thinned
from pipelines.clips.store import Clip, Store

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
_MIN_NORM = 100.0
"""Frames whose coefficients are about one level or less are blank, and match nothing."""
_TABLES = 24
_BITS = 18
_MAX_BUCKET = 8
"""The most test clips that a frame is compared with, per table."""


def repeats(
    training: Store, trained_on: Iterable[Clip], test: Store, tested: Sequence[Clip]
) -> dict[str, str]:
    """Find the test clips that repeat a training clip, in whole or for at least `MIN_SHARE`.

    Args:
        training, trained_on: the HR store of the training clips, and those clips.
        test, tested: the HR store of the test clips, and those clips.

    Returns:
        For the name of each such test clip, the name of the first training clip that it repeats.
    """
    if not tested:
        return {}
    index = _Index([_descriptors(test.frames(clip.name)) for clip in tested])
    stride = min(STRIDE, *(clip.frames for clip in tested))
    found: dict[str, str] = {}
    for clip in trained_on:
        times = range(min(stride, clip.frames) // 2, clip.frames, stride)
        descriptors = _descriptors(training.frame(clip.name, t) for t in times)
        for number, count in Counter(index.matches(descriptors)).items():
            if count * stride >= MIN_SHARE * min(clip.frames, tested[number].frames):
                found.setdefault(tested[number].name, clip.name)
    return dict(sorted(found.items()))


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
        shape = _WHITENING.size, _TABLES * _BITS
        self._planes = np.random.default_rng(0).standard_normal(shape, np.float32)
        self._vectors = np.concatenate(clips)
        lengths = list(map(len, clips))
        self._clip_of = np.repeat(np.arange(len(clips)), lengths)
        unique = [np.unique(self._hashes(clip), return_index=True) for clip in clips]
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
        for vector, hashes in zip(vectors, self._hashes(vectors), strict=True):
            places = self._keys.searchsorted(hashes)[:, None] + np.arange(_MAX_BUCKET)
            rows = self._rows[places[places < self._keys.searchsorted(hashes, "right")[:, None]]]
            similar = rows[self._vectors[rows] @ vector >= MIN_SIMILARITY]
            yield from set(self._clip_of[similar].tolist())

    def _hashes(self, vectors: np.ndarray) -> np.ndarray:
        """Return each descriptor's bucket in each table, (T, tables).

        No two tables share a bucket number, so one sorted array can hold them all.
        """
        bits = (vectors @ self._planes > 0).reshape(-1, _TABLES, _BITS)
        return bits @ (1 << np.arange(_BITS)) + (np.arange(_TABLES) << _BITS)

"""Finds a shift of a few pixels or frames between a restored clip and its ground truth."""

from __future__ import annotations

import math
from collections import deque
from dataclasses import dataclass

import cv2
import numpy as np

from pipelines.metrics import PSNR_CAP, luma

PIXELS, FRAMES = 4, 2
"""The largest shifts that are tried, in each direction."""

GAIN = 0.5
"""PSNR in dB that a shift must gain to count."""

_SAMPLES = 5
_SIDE = 384
"""The search looks at so many frames, and at a square of this side in their centre."""


@dataclass(frozen=True)
class Shift:
    """The restored clip shows everything `frames` later, `down` pixels lower and `right` pixels further right than the ground truth.
    Undoing that gains `gain` dB of luma PSNR where the search looked."""

    frames: int
    down: int
    right: int
    gain: float

    def __str__(self) -> str:
        parts = (
            (self.frames, "frame", "late", "early"),
            (self.down, "pixel", "too low", "too high"),
            (self.right, "pixel", "too far right", "too far left"),
        )
        return " and ".join(
            f"{abs(amount)} {unit}{'s' * (abs(amount) > 1)} {more if amount > 0 else less}"
            for amount, unit, more, less in parts
            if amount
        )


class Search:
    """Looks at the frames of a clip as they pass, and keeps only a few.

    Args:
        count: the number of frames.
        size: their (height, width).
    """

    def __init__(self, count: int, size: tuple[int, int]) -> None:
        self._reach, self._margin = min(FRAMES, (count - 1) // 2), min(PIXELS, min(size) // 4)
        self._samples = set(np.linspace(self._reach, count - 1 - self._reach, _SAMPLES).round().astype(int).tolist())
        self._centre = tuple(slice(max(0, (side - _SIDE) // 2), (side + _SIDE) // 2) for side in size)
        self._recent: deque[tuple[np.ndarray, np.ndarray]] = deque(maxlen=2 * self._reach + 1)
        self._seen = 0
        self._kept: list[tuple[list[np.ndarray], np.ndarray]] = []

    def add(self, restored: np.ndarray, truth: np.ndarray) -> None:
        """Look at the next pair of frames, (H, W, 3) uint8 RGB."""
        self._recent.append((restored[self._centre], truth[self._centre]))
        if self._seen - self._reach in self._samples:
            around = [_light(frame) for frame, _ in self._recent]
            true = _light(self._recent[self._reach][1])
            self._kept.append((around, true[tuple(slice(self._margin, side - self._margin) for side in true.shape)]))
        self._seen += 1

    def best(self) -> Shift | None:
        """The shift that gains most, after the last frame; None if none gains more than `GAIN`."""
        errors = sum(
            np.stack([cv2.matchTemplate(frame, true, cv2.TM_SQDIFF) for frame in around]).astype(np.float64)
            for around, true in self._kept
        )
        # These sums are rounded, so the best place in each frame is measured again. Of equal shifts, the smallest wins.
        places = [
            (time, *map(int, np.unravel_index(plane.argmin(), plane.shape))) for time, plane in enumerate(np.asarray(errors))
        ]
        still = (self._reach, self._margin, self._margin)
        places += [(time, *still[1:]) for time in range(2 * self._reach + 1)]
        places.sort(key=lambda place: sum(abs(a - b) for a, b in zip(place, still, strict=True)))
        quality = {place: self._psnr(*place) for place in places}
        time, top, left = best = max(quality, key=quality.__getitem__)
        gain = quality[best] - quality[still]
        return Shift(time - self._reach, top - self._margin, left - self._margin, gain) if gain > GAIN else None

    def _psnr(self, time: int, top: int, left: int) -> float:
        """Over all sampled frames together, so that one that is black in both clips does not decide."""
        error = np.mean(
            [np.mean((around[time][top:, left:][: true.shape[0], : true.shape[1]] - true) ** 2) for around, true in self._kept]
        )
        return min(PSNR_CAP, 10 * math.log10(255**2 / error)) if error else PSNR_CAP


def _light(frame: np.ndarray) -> np.ndarray:
    """Luma around 0, (H, W) float32."""
    return (luma(frame) - 128).astype(np.float32)

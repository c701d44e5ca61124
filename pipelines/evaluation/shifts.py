"""Compares the content of a clip with its ground truth, and finds a shift in time or space."""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import dataclass

import cv2
import numpy as np

PIXELS, FRAMES = 32, 8
"""The largest shifts that are tried, in each direction."""

GAIN = 0.5
"""PSNR in dB that a shift of up to `_NEAR_PIXELS` and `_NEAR_FRAMES` must gain to count. A larger
one must gain twice as much, since one of so many may fit by chance."""

OTHER_CONTENT = "do not seem to show their ground truth"
DRIFT = "seem to be late or early in a part of the clip, as after a dropped or repeated frame"
"""Faults that no shift corrects, as phrases about frames."""

_UNRELATED = 0.8
"""Correlation of thumbnails below which two clips do not show the same scene."""

_DRIFT_GAIN = 3.0
"""PSNR in dB by which a single frame must fit another true frame better than its own."""

_NEAR_PIXELS, _NEAR_FRAMES = 4, 2

_SAMPLES = 5
_SIDE = 384
"""The search looks at so many frames, and at a square of this side in their centre."""

_COARSE_SIDE = 96
"""Distant frames are first compared at about this size."""

_TIE = 0.1
"""PSNR in dB by which a large shift must beat a small one that counts, too."""

_LEAST_ERROR = 255**2 * 1e-10
"""The squared error of 100 dB, which stands for equal frames."""

_Place = tuple[int, int, int]
"""Where the ground truth has the content of a sampled frame: frames later, pixels lower, pixels right."""

_STILL: _Place = (0, 0, 0)


@dataclass(frozen=True)
class Shift:
    """The restored clip shows everything `frames` later, `down` pixels lower and `right` pixels further right than the ground truth.
    Undoing that gains `gain` dB of luma PSNR where the search looked."""

    frames: int
    down: int
    right: int
    gain: float

    def __neg__(self) -> Shift:
        """The shift of the ground truth against the restored clip."""
        return Shift(-self.frames, -self.down, -self.right, self.gain)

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

    Each of the restored frames `samples` is compared with the true frames around it. The other way
    round, a network whose later frames are better would seem to be late on a still scene.

    Args:
        count: the number of frames.
        size: their (height, width).
    """

    def __init__(self, count: int, size: tuple[int, int]) -> None:
        self._near = min(_NEAR_FRAMES, (count - 1) // 2)
        self._reach = min(FRAMES, count // 2)
        self._margin = min(PIXELS, min(size) // 4)
        self.samples = sorted(
            set(
                np.linspace(self._near, count - 1 - self._near, _SAMPLES)
                .round()
                .astype(int)
                .tolist()
            )
        )
        self._centre = tuple(
            slice(max(0, (side - _SIDE) // 2), (side + _SIDE) // 2) for side in size
        )
        self._seen = 0
        self._restored: dict[int, np.ndarray] = {}
        self._truth: dict[int, np.ndarray] = {}

    def add(self, restored: np.ndarray | None, truth: np.ndarray) -> None:
        """Look at the next pair of frames, (H, W, 3) uint8 RGB. `restored` is only needed for `samples`."""
        if restored is not None and self._seen in self.samples:
            luma = cv2.cvtColor(restored[self._centre], cv2.COLOR_RGB2GRAY)
            self._restored[self._seen] = luma[
                tuple(slice(self._margin, side - self._margin) for side in luma.shape)
            ]
        if any(abs(self._seen - sample) <= self._reach for sample in self.samples):
            self._truth[self._seen] = cv2.cvtColor(truth[self._centre], cv2.COLOR_RGB2GRAY)
        self._seen += 1

    def best(self) -> Shift | None:
        """The shift that gains most, after the last frame; None if none gains enough, see `GAIN`."""
        near_lags = range(-self._near, self._near + 1)
        lags = [
            lag
            for lag in range(-self._reach, self._reach + 1)
            if 2 * len(self._having(lag)) >= len(self.samples)
        ]
        far_lags = sorted((lag for lag in lags if lag not in near_lags), key=self._coarse_error)
        # The sums of `_errors` are rounded, so the best places are measured again.
        near = [(lag, 0, 0) for lag in near_lags]
        far = [(lag, 0, 0) for lag in far_lags]
        for lag in (*near_lags, *far_lags[:2]):
            errors = self._errors(lag)
            far.append((lag, *_lowest(errors, self._margin)))
            if lag in near_lags:
                near.append((lag, *_lowest(errors, min(_NEAR_PIXELS, self._margin))))
        small = self._best_of(near, _STILL)
        large = self._best_of(far, small)
        counts = self._gain(small, _STILL) > GAIN
        if self._gain(large, small) > (_TIE if counts else 2 * GAIN):
            return -Shift(*large, self._gain(large, _STILL))
        return -Shift(*small, self._gain(small, _STILL)) if counts else None

    def fault(self, shift: Shift | None) -> str | None:
        """`OTHER_CONTENT` or `DRIFT` if undoing `shift`, the result of `best`, does not align the clips."""
        place = (-shift.frames, -shift.down, -shift.right) if shift else _STILL
        if any(self._is_elsewhere(sample, place) for sample in self._having(place[0])):
            return DRIFT
        return OTHER_CONTENT if self._unrelated(place) else None

    def _is_elsewhere(self, sample: int, place: _Place) -> bool:
        """Whether a sample clearly shows another true frame than the one at a place."""
        others = [
            (lag, *place[1:])
            for lag in range(-self._reach, self._reach + 1)
            if sample + lag in self._truth
        ]
        other = min(others, key=lambda other: self._error(other, [sample]))
        # One level of error is added, since two nearly equal frames may have any ratio of errors.
        gain = 10 * math.log10(
            (self._error(place, [sample]) + 1) / (self._error(other, [sample]) + 1)
        )
        return gain > _DRIFT_GAIN and not self._unrelated(other, [sample])

    def _unrelated(self, place: _Place, samples: Sequence[int] = ()) -> bool:
        samples = samples or self._having(place[0])
        restored = np.stack([_thumbnail(self._restored[sample]) for sample in samples])
        truth = np.stack([_thumbnail(self._window(sample, place)) for sample in samples])
        if max(restored.std(), truth.std()) < 8:  # levels; too flat to tell
            return False
        return bool(np.mean(restored * truth) <= _UNRELATED * restored.std() * truth.std())

    def _having(self, lag: int) -> list[int]:
        """The samples that have a true frame `lag` frames later."""
        return [sample for sample in self.samples if sample + lag in self._truth]

    def _errors(self, lag: int, step: int = 1) -> np.ndarray:
        """The summed squared error at every place in space, of frames that are downscaled `step` times."""
        planes = [
            cv2.matchTemplate(
                _centred(self._truth[sample + lag], step),
                _centred(self._restored[sample], step),
                cv2.TM_SQDIFF,
            )
            for sample in self._having(lag)
        ]
        return np.asarray(np.sum(planes, axis=0, dtype=np.float64))

    def _coarse_error(self, lag: int) -> float:
        step = max(1, min(self._truth[self.samples[0]].shape) // _COARSE_SIDE)
        return float(self._errors(lag, step).min()) / len(self._having(lag))

    def _best_of(self, places: Sequence[_Place], baseline: _Place) -> _Place:
        """The place that gains most over `baseline`; of equal ones, the smallest shift."""
        return max(
            sorted(set(places), key=lambda place: (sum(map(abs, place)), place)),
            key=lambda place: self._gain(place, baseline),
        )

    def _gain(self, place: _Place, baseline: _Place) -> float:
        """PSNR in dB over all samples together, so that one that is black in both clips does not decide."""
        samples = self._having(place[0])
        return 10 * math.log10(self._error(baseline, samples) / self._error(place, samples))

    def _error(self, place: _Place, samples: Sequence[int]) -> float:
        sums = [
            cv2.norm(self._window(sample, place), self._restored[sample], cv2.NORM_L2SQR)
            for sample in samples
        ]
        return max(_LEAST_ERROR, float(np.mean(sums)) / self._restored[samples[0]].size)

    def _window(self, sample: int, place: _Place) -> np.ndarray:
        """The luma of the ground truth that a sample covers at a place."""
        lag, down, right = place
        height, width = self._restored[sample].shape
        return self._truth[sample + lag][self._margin + down :, self._margin + right :][
            :height, :width
        ]


def _lowest(errors: np.ndarray, reach: int) -> tuple[int, int]:
    """(down, right) from the centre of a square to its lowest value within `reach`."""
    inner = slice(len(errors) // 2 - reach, len(errors) // 2 + reach + 1)
    down, right = divmod(int(errors[inner, inner].argmin()), 2 * reach + 1)
    return down - reach, right - reach


def _centred(luma: np.ndarray, step: int) -> np.ndarray:
    """Luma around 0 as float32, downscaled `step` times."""
    if step > 1:
        luma = cv2.resize(luma, None, fx=1 / step, fy=1 / step, interpolation=cv2.INTER_AREA)
    return luma.astype(np.float32) - 128


def _thumbnail(luma: np.ndarray) -> np.ndarray:
    """(16, 16) float32 with a mean of 0."""
    small = cv2.resize(luma.astype(np.float32), (16, 16), interpolation=cv2.INTER_AREA)
    return np.asarray(small - small.mean())

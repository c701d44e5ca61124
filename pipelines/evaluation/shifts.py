"""Detects a temporal or spatial shift between a clip and its ground truth."""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import product

import cv2
import numpy as np

from pipelines.support.console.notes import counted

PIXELS, FRAMES = 32, 8
"""The largest shifts that are tried, in each direction."""

GAIN = 0.5
"""PSNR gain in dB needed to report a shift of up to `_NEAR_PIXELS` and `_NEAR_FRAMES`.

A larger shift must gain twice as much, since one of so many candidates may fit by chance.
"""

OTHER_CONTENT = "do not seem to show their ground truth"
DRIFT = "seem to be late or early in a part of the clip, as after a dropped or repeated frame"
"""Mismatches that no shift corrects, worded to follow a subject such as "the frames".

`OTHER_CONTENT` is for unrelated content, `DRIFT` for a delay in only a part of the clip.
"""

_UNRELATED = 0.8
"""Correlation of thumbnails below which two clips do not show the same scene."""

_FLAT = 8
"""Standard deviation of luma, in levels, below which an image has too little detail to tell."""

_DRIFT_GAIN = 3.0
"""PSNR in dB by which a frame must match another ground-truth frame better to count as drift."""

_NEAR_PIXELS, _NEAR_FRAMES = 4, 2

_SAMPLES = 5
_SIDE = 384
"""The search compares `_SAMPLES` frames, each centre-cropped to a square of this side."""

_COARSE_SIDE = 96
"""Distant frames are first compared at about this size."""

_TIE = 0.1
"""PSNR in dB by which a large shift or a delay must beat a small shift that gains `GAIN`."""

_LEAST_ERROR = 255**2 * 1e-10
"""The mean squared error at a PSNR of 100 dB, used for identical frames."""

_Place = tuple[int, int, int]
"""Offset of a sampled frame's content in the ground truth: (frames, pixels down, pixels right)."""

_STILL: _Place = (0, 0, 0)


@dataclass(frozen=True)
class Shift:
    """A misalignment of a restored clip against its ground truth.

    The restored clip shows its content `frames` frames later, `down` pixels lower and `right`
    pixels further right. Undoing the shift gains `gain` dB of luma PSNR on the sampled crops.
    """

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
        phrases = []
        for amount, unit, more, less in parts:
            if amount:
                direction = more if amount > 0 else less
                phrases.append(f"{counted(abs(amount), unit)} {direction}")
        return " and ".join(phrases)


class Search:
    """Searches a stream of frame pairs for a shift, keeping only a few frames in memory.

    Each restored frame in `samples` is compared with the ground-truth frames around it. With the
    roles reversed, a network whose later frames are better would appear delayed on a still scene.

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
        """Add the next frame pair, (H, W, 3) uint8 RGB. `restored` is needed only at `samples`."""
        if restored is not None and self._seen in self.samples:
            luma = cv2.cvtColor(restored[self._centre], cv2.COLOR_RGB2GRAY)
            self._restored[self._seen] = luma[
                tuple(slice(self._margin, side - self._margin) for side in luma.shape)
            ]
        if any(abs(self._seen - sample) <= self._reach for sample in self.samples):
            self._truth[self._seen] = cv2.cvtColor(truth[self._centre], cv2.COLOR_RGB2GRAY)
        self._seen += 1

    def best(self) -> Shift | None:
        """Return the shift with the largest PSNR gain, or None if none gains enough (see `GAIN`).

        Call it after the last frame.
        """
        near_lags = range(-self._near, self._near + 1)
        lags = [
            lag
            for lag in range(-self._reach, self._reach + 1)
            if 2 * len(self._samples_at(lag)) >= len(self.samples)
        ]
        far_lags = sorted((lag for lag in lags if lag not in near_lags), key=self._coarse_error)
        # The sums of `_errors` are rounded, so the best offsets are measured again.
        near = [(lag, 0, 0) for lag in near_lags]
        far = [(lag, 0, 0) for lag in far_lags]
        spatial = _STILL
        for lag in (*near_lags, *far_lags[:2]):
            errors = self._errors(lag)
            far.append((lag, *_lowest(errors, self._margin)))
            if lag in near_lags:
                near.append((lag, *_lowest(errors, min(_NEAR_PIXELS, self._margin))))
            if lag == 0:
                spatial = near[-1]
        shift = self._choose(near, far)
        # In a pan, another frame can make up for half a pixel, as that of DUF's blur.
        if shift and shift.frames and self._gain(spatial, _STILL) > GAIN:
            delayed = -shift.frames, -shift.down, -shift.right
            if not self._beats(delayed, spatial):
                return self._choose([spatial], [place for place in far if not place[0]])
        return shift

    def _choose(self, near: Sequence[_Place], far: Sequence[_Place]) -> Shift | None:
        """Return the shift for the best of the small and large offsets; None if none gains enough."""
        small = self._best_of(near, _STILL)
        small = small if self._detail_agrees(small) else _STILL
        large = self._best_of(far, small)
        large = large if self._detail_agrees(large) else small
        small_suffices = self._gain(small, _STILL) > GAIN
        if self._gain(large, small) > (_TIE if small_suffices else 2 * GAIN):
            return -Shift(*large, self._gain(large, _STILL))
        return -Shift(*small, self._gain(small, _STILL)) if small_suffices else None

    def _detail_agrees(self, place: _Place) -> bool:
        """Whether the detail fits better at an offset than in place; true for a mere delay.

        A lower error does not show that: a blurred frame is also closer to a flatter part of its
        ground truth.
        """
        if place[1:] == (0, 0):
            return True
        samples = self._samples_at(place[0])
        restored = np.vstack([self._restored[sample] for sample in samples])

        def correlation(at: _Place) -> float:
            truth = np.vstack([self._window(sample, at) for sample in samples])
            if not (restored.std() and truth.std()):
                return 0.0
            return float(np.corrcoef(restored.ravel(), truth.ravel())[0, 1])

        in_place = correlation(_STILL)
        # Flat images correlate by chance, so their shift must close half of the gap to 1.
        needed = (1 + in_place) / 2 if restored.std() < _FLAT else in_place
        return correlation(place) > needed

    def fault(self, shift: Shift | None) -> str | None:
        """Return the mismatch left after undoing `shift`: `OTHER_CONTENT`, `DRIFT` or None.

        `shift` is the result of `best`.
        """
        place = (-shift.frames, -shift.down, -shift.right) if shift else _STILL
        if any(self._is_elsewhere(sample, place) for sample in self._samples_at(place[0])):
            return DRIFT
        return OTHER_CONTENT if self._is_unrelated(place) else None

    def _is_elsewhere(self, sample: int, place: _Place) -> bool:
        """Whether a sample clearly matches another ground-truth frame than the one at `place`."""
        rivals = [
            (lag, *place[1:])
            for lag in range(-self._reach, self._reach + 1)
            if sample + lag in self._truth
        ]
        rival = min(rivals, key=lambda rival: self._error(rival, [sample]))
        # Add 1 to both errors: between nearly identical frames, their ratio is arbitrary.
        gain = 10 * math.log10(
            (self._error(place, [sample]) + 1) / (self._error(rival, [sample]) + 1)
        )
        return gain > _DRIFT_GAIN and not self._is_unrelated(rival, [sample])

    def _is_unrelated(self, place: _Place, samples: Sequence[int] = ()) -> bool:
        """Whether the clips show different scenes at the offset `place`, judged by thumbnails.

        By default, all samples that have a ground-truth frame at that offset are compared.
        """
        samples = samples or self._samples_at(place[0])
        restored = np.stack([_thumbnail(self._restored[sample]) for sample in samples])
        truth = np.stack([_thumbnail(self._window(sample, place)) for sample in samples])
        if max(restored.std(), truth.std()) < _FLAT:
            return False
        return bool(np.mean(restored * truth) <= _UNRELATED * restored.std() * truth.std())

    def _samples_at(self, lag: int) -> list[int]:
        """Return the samples for which the ground truth has a frame `lag` frames later."""
        return [sample for sample in self.samples if sample + lag in self._truth]

    def _errors(self, lag: int, step: int = 1) -> np.ndarray:
        """Return the squared error at every spatial offset, summed over the samples.

        The ground truth is taken `lag` frames later, and all frames are downscaled by `step`.
        """
        planes = [
            cv2.matchTemplate(
                _centred_luma(self._truth[sample + lag], step),
                _centred_luma(self._restored[sample], step),
                cv2.TM_SQDIFF,
            )
            for sample in self._samples_at(lag)
        ]
        return np.asarray(np.sum(planes, axis=0, dtype=np.float64))

    def _coarse_error(self, lag: int) -> float:
        """Return the lowest error over all spatial offsets at a `lag`, on downscaled frames."""
        step = max(1, min(self._truth[self.samples[0]].shape) // _COARSE_SIDE)
        return float(self._errors(lag, step).min()) / len(self._samples_at(lag))

    def _best_of(self, places: Sequence[_Place], baseline: _Place) -> _Place:
        """Return the offset that gains most PSNR over `baseline`; the smallest on a tie."""
        # `max` returns the first of equal ones.
        smallest_first = sorted(set(places), key=lambda place: (sum(map(abs, place)), place))
        return max(smallest_first, key=lambda place: self._gain(place, baseline))

    def _gain(self, place: _Place, baseline: _Place) -> float:
        """Return the PSNR gain in dB of the offset `place` over the offset `baseline`.

        Errors are pooled over the samples, so that a frame that is black in both clips does not
        dominate.
        """
        samples = self._samples_at(place[0])
        return 10 * math.log10(self._error(baseline, samples) / self._error(place, samples))

    def _error(self, place: _Place, samples: Sequence[int]) -> float:
        """Return the mean squared error of the luma of these samples at the offset `place`."""
        sums = [
            cv2.norm(self._window(sample, place), self._restored[sample], cv2.NORM_L2SQR)
            for sample in samples
        ]
        return max(_LEAST_ERROR, float(np.mean(sums)) / self._restored[samples[0]].size)

    def _beats(self, place: _Place, rival: _Place) -> bool:
        """Whether one offset gains `_TIE` over another, if both may move by up to a pixel."""
        samples = self._samples_at(place[0])
        # Add 1 to both errors: between nearly identical frames, their ratio is arbitrary.
        errors = [self._subpixel_error(each, samples) + 1 for each in (place, rival)]
        return 10 * math.log10(errors[1] / errors[0]) > _TIE

    def _subpixel_error(self, place: _Place, samples: Sequence[int]) -> float:
        """Return the lowest mean squared error within a pixel of `place`, in steps of half a pixel.

        Frames are moved by Gaussians that are off centre, so every offset smooths them equally.
        """
        taps = np.arange(-5, 6)
        kernels = {}
        for shift in -1, -0.5, 0, 0.5, 1:
            weights = np.exp(-0.5 * (taps - shift) ** 2)
            kernels[shift] = weights / weights.sum()
        # Near the edges, a filter reads reflected pixels instead of moving the frame.
        edge = min(4, min(self._restored[samples[0]].shape) // 4)
        inner = (slice(edge, -edge or None),) * 2
        errors = np.zeros(len(kernels) ** 2)
        for sample in samples:
            restored = cv2.sepFilter2D(self._restored[sample], cv2.CV_32F, kernels[0], kernels[0])
            for index, (right, down) in enumerate(product(kernels.values(), repeat=2)):
                truth = cv2.sepFilter2D(self._window(sample, place), cv2.CV_32F, right, down)
                errors[index] += np.mean(np.square(restored - truth)[inner])
        return float(errors.min()) / len(samples)

    def _window(self, sample: int, place: _Place) -> np.ndarray:
        """Return the ground-truth luma crop that a sampled frame covers at the offset `place`."""
        lag, down, right = place
        height, width = self._restored[sample].shape
        return self._truth[sample + lag][self._margin + down :, self._margin + right :][
            :height, :width
        ]


def _lowest(errors: np.ndarray, reach: int) -> tuple[int, int]:
    """Return the (down, right) offset from an error map's centre to its minimum within `reach`."""
    inner = slice(len(errors) // 2 - reach, len(errors) // 2 + reach + 1)
    down, right = divmod(int(errors[inner, inner].argmin()), 2 * reach + 1)
    return down - reach, right - reach


def _centred_luma(luma: np.ndarray, step: int) -> np.ndarray:
    """Downscale luma by `step` and subtract 128; returns float32."""
    if step > 1:
        luma = cv2.resize(luma, None, fx=1 / step, fy=1 / step, interpolation=cv2.INTER_AREA)
    return luma.astype(np.float32) - 128


def _thumbnail(luma: np.ndarray) -> np.ndarray:
    """Downscale luma to a (16, 16) float32 thumbnail with zero mean."""
    small = cv2.resize(luma.astype(np.float32), (16, 16), interpolation=cv2.INTER_AREA)
    return np.asarray(small - small.mean())

"""Finds where the pixels of stored LR clips lie in their HR clips, which a flip must preserve.

Most degradations centre an LR pixel on its block of HR pixels. A flip of both clips keeps that. DUF's
blur samples at the first pixel of each block instead, 1.5 HR pixels off centre at scale 4, and a
plain flip moves that to the last pixel. A network then gets targets that are 3 pixels apart for the
same input. `crops.PairCrops` avoids that by moving the HR crop.

The shift of built-in steps is known. That of supplied pairs and of a user's steps is measured. If
whole pixels cannot restore it, as for a shift of 0.3, that flip is left out.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import dataclass

import cv2
import numpy as np

from pipelines.clips import fit
from pipelines.clips.store import Clip, Store
from pipelines.params.degradations import step_classes

Offset = tuple[float, float]
"""The distance of an LR pixel from the centre of its block, (down, right) in HR pixels."""

CENTRED: Offset = (0.0, 0.0)

TOLERANCE = 0.05
"""The most HR pixels by which a flip may move LR against HR."""

_MEASURED_CLIPS, _MEASURED_FRAMES = 16, 3
_SIDE = 64
"""Offsets are measured on a centre crop with sides of at most this many LR pixels."""
_REACH = 32
"""The largest offset that is searched, in HR pixels."""
_SIGMAS = (0.15, 0.3, 0.5, 0.9)
"""The unknown blur is fitted as a sum of Gaussians with these widths, in LR pixels."""
_ROUNDS = 4
_ERRORS, _BIAS = 5, 0.1
"""A measurement may be wrong by `_ERRORS` standard errors, plus `_BIAS` times the error that one
pixel alone would give. The latter is for faults that do not average out, such as a codec's lag."""
_SAME = 0.1
"""Clips whose offsets differ by fewer HR pixels than this, beyond their errors, share one offset."""
_EXPLAINED = 0.5
"""The share of an LR frame's variance that its HR frame must explain for a measurement to count."""


@dataclass(frozen=True)
class Measured:
    """A measured offset (down, right), and its largest likely error on each axis, in HR pixels.

    `stretch` says how far the blur is from round, in squared LR pixels: its vertical variance minus
    its horizontal one, and the same difference between the two diagonals.
    """

    offset: np.ndarray
    error: np.ndarray
    stretch: np.ndarray

    def rounded(self) -> Offset:
        """Return the offset, with each value at a multiple of 0.5 if it may well be one."""
        halves = np.round(2 * self.offset) / 2
        doubt = TOLERANCE / 2 + self.error
        rounded = np.where(np.abs(self.offset - halves) <= doubt, halves, self.offset)
        down, right = np.where(np.abs(self.offset) <= doubt, 0.0, rounded)
        return float(down), float(right)

    def agrees_with(self, other: Measured) -> bool:
        """Whether both may be measurements of the same offset."""
        doubt = _SAME + self.error + other.error
        return bool(np.all(np.abs(self.offset - other.offset) <= doubt))


class Offsets:
    """The offset of each LR clip against its HR clip.

    It follows from the manifest if only our own steps made the clip. Otherwise, as for supplied
    pairs, it is measured on up to 16 clips. If those agree, all clips get their mean, and else each
    clip is measured when it is first needed. A clip without enough detail counts as centred.

    Args:
        hr, lr: the stores.
        clips: the clips of `lr` that are trained on.
        scale: the integer ratio of their sizes.

    Attributes:
        found: the offsets of the clips that were looked at beforehand, by the clips' names.
        measured: the measurements of the clips whose steps do not tell, likewise.
    """

    def __init__(self, hr: Store, lr: Store, clips: Sequence[Clip], scale: int) -> None:
        self._hr, self._lr, self._scale = hr, lr, scale
        self._offsets: dict[str, Offset] = {}
        unknown = []
        for clip in clips:
            offset = _of_manifest(clip)
            if offset is None:
                unknown.append(clip)
            else:
                self._offsets[clip.name] = offset
        sampled = unknown[:: math.ceil(len(unknown) / _MEASURED_CLIPS) or 1]
        by_clip = {clip.name: self._measure(clip) for clip in sampled}
        measured = {name: each for name, each in by_clip.items() if each is not None}
        self.measured = measured
        common = _mean(list(measured.values()))
        if common is None or all(map(common.agrees_with, measured.values())):
            shared = common.rounded() if common else CENTRED
            self._offsets |= {clip.name: shared for clip in unknown}
        else:
            self._offsets |= {name: each.rounded() for name, each in measured.items()}
        self.found = dict(self._offsets)

    def of(self, clip: Clip) -> Offset:
        """Return the offset of an LR clip."""
        if clip.name not in self._offsets:
            measured = self._measure(clip)
            self._offsets[clip.name] = measured.rounded() if measured else CENTRED
        return self._offsets[clip.name]

    def _measure(self, clip: Clip) -> Measured | None:
        """Measure a clip's offset on the centre of a few frames; None if none of them shows it."""
        crop = []
        for side in fit.size(clip):
            length = min(side, _SIDE)
            crop.append(slice((side - length) // 2, (side + length) // 2))
        hr_crop = [slice(part.start * self._scale, part.stop * self._scale) for part in crop]
        hr_indices = fit.spanned(clip)[:: fit.time_factor(clip)]
        frames = []
        for index in sorted(set(np.linspace(0, clip.frames - 1, _MEASURED_FRAMES, dtype=int))):
            small = self._lr.frame(clip.name, int(index))[tuple(crop)]
            large = self._hr.frame(clip.name, hr_indices[index])[tuple(hr_crop)]
            frames.append(measure(small.mean(-1), large.mean(-1), self._scale))
        return _mean([each for each in frames if each is not None])


def _of_manifest(clip: Clip) -> Offset | None:
    """Return the offset that follows from the steps that made an LR clip; None if it does not."""
    parameters = clip.attributes.parameters
    steps = parameters.get("steps")
    if steps is None:
        return None
    if any(step["op"] == "own" or step["op"] not in step_classes() for step in steps):
        return None
    off_centre = [step for step in steps if step.get("convention") == "duf"]
    if not off_centre:
        return CENTRED
    scale = off_centre[0]["scale"]
    resizing = [step for step in steps if step["op"] == "resize"]
    if resizing or list(parameters["scale"]) != [scale, scale]:
        return None
    return (1 - scale) / 2, (1 - scale) / 2


def _mean(measurements: Sequence[Measured]) -> Measured | None:
    """Return the mean of measurements, each weighted by its precision; None if there are none."""
    if not measurements:
        return None
    offsets = np.array([each.offset for each in measurements])
    errors = np.array([each.error for each in measurements])
    stretches = np.array([each.stretch for each in measurements])
    return Measured(*(np.average(values, 0, errors**-2) for values in (offsets, errors, stretches)))


def measure(lr: np.ndarray, hr: np.ndarray, scale: int) -> Measured | None:
    """Measure the offset of a grey LR frame (h, w) against its HR frame (scale h, scale w).

    LR is modelled as HR under a symmetric blur, sampled at the offset. The blur and the offset are
    fitted in turn by least squares, beginning at the whole-pixel offset that correlates best.

    Returns:
        None if the frames are too small, have too little detail, or show different things.
    """
    if min(lr.shape) < 8 or not lr.std() or not hr.std():
        return None
    offset = _whole_offset(lr, hr, scale)
    # Near the edges, LR depends on pixels that HR lacks.
    margins = np.ceil(np.abs(offset) / scale).astype(int) + 2
    rows, columns = (
        np.arange(edge, side - edge) for edge, side in zip(margins, lr.shape, strict=True)
    )
    target = lr[np.ix_(rows, columns)].ravel()
    if len(target) < 16 or not target.std():
        return None
    for _ in range(_ROUNDS):
        centres = (scale - 1) / 2 + offset
        blurs, slopes = _sampled(hr, scale * rows + centres[0], scale * columns + centres[1], scale)
        weights = np.linalg.lstsq(blurs, target, rcond=None)[0]
        # How the fitted frame changes with the offset, apart from what another blur could explain.
        change = slopes @ weights[: len(_SIGMAS)]
        change -= blurs @ np.linalg.lstsq(blurs, change, rcond=None)[0]
        residual = target - blurs @ weights
        covariance = np.linalg.inv(change.T @ change + 1e-9 * np.eye(2))
        step = covariance @ change.T @ residual
        offset = offset + np.clip(step, -1, 1)
    if residual.var() > (1 - _EXPLAINED) * target.var():
        return None
    rounding = 1 / 12  # the variance of rounding to 8 bits
    standard_error = np.sqrt(np.diag(covariance) * max(residual.var(), rounding))
    error = standard_error * (_ERRORS + _BIAS * math.sqrt(len(target)))
    error += np.abs(step)  # a fit that has not settled is that uncertain
    # By the heat equation, a Gaussian changes with its variance by half of its second derivative.
    stretch = weights[len(_SIGMAS) : len(_SIGMAS) + 2] * (4, 2) / scale**2
    return Measured(offset, error, stretch)


def _whole_offset(lr: np.ndarray, hr: np.ndarray, scale: int) -> np.ndarray:
    """Return the offset (down, right) in whole HR pixels at which LR correlates best with HR."""
    reach = min(_REACH, min(hr.shape) // 4)
    upscaled = cv2.resize(lr.astype(np.float32), hr.shape[::-1], interpolation=cv2.INTER_CUBIC)
    centre = upscaled[reach:-reach, reach:-reach]
    match = cv2.matchTemplate(hr.astype(np.float32), centre, cv2.TM_CCOEFF_NORMED)
    # A regular pattern fits at several offsets, of which the smallest is meant.
    places = np.argwhere(match >= match.max() - 0.01) - reach
    return places[np.square(places).sum(1).argmin()].astype(float)


def _sampled(
    hr: np.ndarray, rows: np.ndarray, columns: np.ndarray, scale: int
) -> tuple[np.ndarray, np.ndarray]:
    """Sample a grey frame at fractional `rows` and `columns`, under each Gaussian of `_SIGMAS`.

    Returns:
        The terms of a symmetric blur, (pixels, terms): one for each Gaussian, two that stretch the
        blur along an axis or a diagonal, and a constant. Then each Gaussian's derivatives by the
        rows and by the columns, (pixels, 2, Gaussians).
    """
    blurs, slopes = [], []
    for width in _SIGMAS:
        sigma = 0.3 + width * scale  # a narrower Gaussian would not move smoothly between pixels
        down, down_slope, down_curve = _gaussians(rows, hr.shape[0], sigma)
        right, right_slope, right_curve = _gaussians(columns, hr.shape[1], sigma)
        blurred, sloped = down @ hr, down_slope @ hr
        blurs.append(blurred @ right.T)
        slopes.append([sloped @ right.T, blurred @ right_slope.T])
        if width == _SIGMAS[2]:
            stretches = [
                down_curve @ hr @ right.T - blurred @ right_curve.T,
                sloped @ right_slope.T,
            ]
    terms = np.array([*blurs, *stretches, np.ones_like(blurs[0])])
    return terms.reshape(len(terms), -1).T, np.array(slopes).reshape(len(_SIGMAS), 2, -1).T


def _gaussians(centres: np.ndarray, length: int, sigma: float) -> list[np.ndarray]:
    """Return Gaussian weights (centres, length), and their first two derivatives by the centre."""
    distances = (np.arange(length) - centres[:, None]) / sigma
    weights = np.exp(-0.5 * np.minimum(distances**2, 100))  # tiny numbers are slow to multiply
    weights /= weights.sum(1, keepdims=True)
    return [weights, weights * distances / sigma, weights * (distances**2 - 1) / sigma**2]

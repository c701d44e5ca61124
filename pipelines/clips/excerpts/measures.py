"""Reduces each frame of a video to the few numbers from which its excerpts are chosen."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from itertools import chain, islice
from typing import Any

import cv2
import numpy as np

from pipelines.clips import cuts, repeats
from pipelines.clips.excerpts import bars, quality
from pipelines.clips.video import fields

HEIGHT, WIDTH = 144, 256
"""The size of a *thumbnail*: evenly spaced pixels of a frame, whatever its shape."""

COLUMNS = 32
"""The evenly spaced columns of a frame in which interlacing is looked for."""

SAMPLING = 7
"""One in this many frames is a *sample*, and is also measured at its full size."""

AHEAD = 2 * SAMPLING
"""An image is frozen if it is still there this many frames later. A quiet face has moved by then."""

MEASURES = np.dtype(
    [
        ("stamp", np.int64),  # see `video.seeking`; 0 if frames are found by their number
        ("size", np.uint16, 2),  # its height and width, before any rotation
        ("cells", np.uint8, (cuts.CELLS, cuts.CELLS, 3)),  # see `cuts.signature`
        ("descriptor", np.float16, (repeats.DESCRIPTOR,)),  # see `repeats.describe`; 0 if blank
        ("detail", np.float32),  # the energy of the luma's gradient
        ("contrast", np.float32),  # the standard deviation of the luma; 0 for a title
        ("step", np.float32),  # the mean change of luma to the next frame, in 8-bit levels
        ("peak", np.float32),  # the largest such change of any small cell
        ("likeness", np.float32),  # the correlation of its luma with that of the next frame
        ("motion", np.float32),  # the `peak` to the frame `AHEAD` later; 0 if grain explains it
        ("fields", np.float16, fields.COMPARED),  # `fields.compare` with the next frame
        ("is_sample", np.bool_),  # the remaining fields are 0 for other frames
        ("margins", bars.MARGINS),  # see `bars.margins`
        ("quality", np.float16, (len(quality.MEASURES), quality.LEVELS)),  # see `quality.measure`
        ("unexplained", np.float32),  # the change to the next sample that is no motion
    ]
)
"""What is known about a frame."""

_BLACK = 6
"""The highest 8-bit level of the borders that are left out of a thumbnail's picture."""
_SMALLEST_PICTURE = 0.05
"""The least share of a frame that is not black."""
_PLAIN_LEVELS = 5
_MAX_PLAIN = 0.6
"""In a title, more than this share of the picture lies within `_PLAIN_LEVELS` neighbouring levels."""
_MIN_SUBJECT = 0.02
"""A plain ground, such as a sky or the night, is no title if a subject covers this share of it."""
_STROKE = np.ones((5, 5), np.uint8)
"""The letters of a title are thinner than this in a thumbnail, or have one colour."""
_MAX_GRAIN = 1.5
"""The highest median change of cells, in 8-bit levels, that grain alone explains."""
_GRAIN_PEAK = 9.0
"""The largest of the changes by compressed grain is under this multiple of their median."""
_MAX_GAIN = 1.25
_GROWTH = 2.0
"""Motion adds up to this multiple of the largest change between two frames, and grain does not."""


@dataclass(frozen=True)
class Seen:
    """A frame, as far as it is measured. All arrays are uint8.

    Attributes:
        size: its (height, width).
        thumbnail: (HEIGHT, WIDTH, 3) RGB.
        columns: (height, COLUMNS) of its luma; None if interlacing is not looked for.
        luma: all of its luma, (height, width), if it is a sample.
    """

    stamp: int
    size: tuple[int, int]
    thumbnail: np.ndarray
    columns: np.ndarray | None
    luma: np.ndarray | None


@dataclass(frozen=True)
class _Waiting:
    """The `row` of a frame that has yet to be compared with later ones, and its small lumas."""

    row: dict[str, Any]
    half: np.ndarray
    quarter: np.ndarray
    woven: fields.Woven | None


def measure(frames: Iterable[Seen]) -> Iterator[tuple[object, ...]]:
    """Yield a row of `MEASURES` for each of some consecutive frames.

    Rows are yielded `AHEAD` frames late, because they compare a frame with later ones.
    """
    waiting: deque[_Waiting] = deque()
    flow = cv2.DISOpticalFlow.create(cv2.DISOPTICAL_FLOW_PRESET_ULTRAFAST)
    flow.setFinestScale(1)

    def finish_first() -> tuple[object, ...]:
        row = waiting[0].row
        if len(waiting) > AHEAD:
            row["motion"] = _motion(list(waiting))
        if row["is_sample"]:
            later = waiting[min(SAMPLING, len(waiting) - 1)]
            row["unexplained"] = _unexplained(waiting[0].half, later.half, flow)
        waiting.popleft()
        return tuple(row.get(name, 0) for name in MEASURES.names or ())

    # Taking turns with the decoder at every frame would empty the processor's caches.
    unread = iter(frames)
    for frame in chain.from_iterable(iter(lambda: list(islice(unread, 2 * AHEAD)), [])):
        latest = _measure_alone(frame)
        if waiting:
            waiting[-1].row.update(_change(waiting[-1], latest))
        waiting.append(latest)
        if len(waiting) > AHEAD:
            yield finish_first()
    while waiting:
        yield finish_first()


def _measure_alone(frame: Seen) -> _Waiting:
    luma = cv2.cvtColor(frame.thumbnail, cv2.COLOR_RGB2GRAY)
    half = cv2.resize(luma, (WIDTH // 2, HEIGHT // 2), interpolation=cv2.INTER_AREA)
    half = half.astype(np.float32)
    quarter = cv2.resize(half, (WIDTH // 4, HEIGHT // 4), interpolation=cv2.INTER_AREA)
    row: dict[str, Any] = {
        "stamp": frame.stamp,
        "size": frame.size,
        "cells": cuts.signature(frame.thumbnail),
        "detail": _detail(half),
        "likeness": 1,
        "motion": np.inf,
        "is_sample": frame.luma is not None,
    }
    row["descriptor"], row["contrast"] = _describe_picture(luma, half)
    if (whole := frame.luma) is not None:
        row["margins"] = margins = bars.margins(whole)
        row["quality"] = quality.measure(bars.inside(margins["lines"], frame.size).of(whole))
    woven = None if frame.columns is None else fields.Woven(frame.columns)
    return _Waiting(row, half, quarter, woven)


def _describe_picture(luma: np.ndarray, half: np.ndarray) -> tuple[np.ndarray | int, float]:
    """The descriptor and the contrast of the picture between the black bars of a thumbnail.

    `luma` is the thumbnail's in uint8, and `half` is the same in float32 at half the size.
    """
    left, top, width, height = cv2.boundingRect((luma > _BLACK).view(np.uint8))
    if width * height < _SMALLEST_PICTURE * luma.size:
        return 0, 0
    inner = half[top // 2 + 1 : (top + height) // 2 - 1, left // 2 + 1 : (left + width) // 2 - 1]
    descriptor = repeats.describe(inner)
    is_title = _is_title(luma[top : top + height, left : left + width])
    contrast = 0 if is_title else cv2.meanStdDev(inner)[1].item()
    return 0 if descriptor is None else descriptor, contrast


def _is_title(picture: np.ndarray) -> bool:
    """Whether a thumbnail's luma shows a plain ground, with at most letters on it."""
    counts = cv2.calcHist([picture], [0], None, [256], [0, 256]).ravel()
    alike = np.convolve(counts, np.ones(_PLAIN_LEVELS, np.float32), mode="same")
    if alike.max() <= _MAX_PLAIN * picture.size:
        return False
    levels = np.arange(256)
    is_other = np.abs(levels - alike.argmax()) > _PLAIN_LEVELS
    is_other &= np.abs(levels - (alike * is_other).argmax()) > _PLAIN_LEVELS  # the letters' colour
    subject = cv2.erode(cv2.LUT(picture, is_other.view(np.uint8)), _STROKE)
    return cv2.countNonZero(subject) < _MIN_SUBJECT * HEIGHT * WIDTH


def _detail(luma: np.ndarray) -> float:
    """The mean squared gradient of a luma, without the part that a whole row or column shares.

    That part is the edge of a black bar, which would outweigh the picture.
    """
    energy = 0.0
    for gradient, axis in (luma[1:] - luma[:-1], 1), (luma[:, 1:] - luma[:, :-1], 0):
        shared = cv2.reduce(gradient, axis, cv2.REDUCE_AVG)
        energy += cv2.norm(gradient, cv2.NORM_L2SQR)
        energy -= cv2.norm(shared, cv2.NORM_L2SQR) * gradient.shape[axis]
    return max(0.0, energy / luma.size)


def _change(frame: _Waiting, following: _Waiting) -> dict[str, object]:
    """The fields of `MEASURES` that compare a frame with the next."""
    one, other = frame.quarter, following.quarter
    (_, spread), (_, other_spread) = cv2.meanStdDev(one), cv2.meanStdDev(other)
    _, spread_of_difference = cv2.meanStdDev(one - other)
    covariance = (spread**2 + other_spread**2 - spread_of_difference**2).item() / 2
    return {
        "step": cv2.norm(one, other, cv2.NORM_L1) / one.size,
        "peak": cv2.norm(one, other, cv2.NORM_INF),
        "likeness": covariance / max((spread * other_spread).item(), 1e-3),
        "fields": fields.compare(frame.woven, following.woven)
        if frame.woven and following.woven
        else 0,
    }


def _motion(frames: list[_Waiting]) -> float:
    """The largest change of a cell from the first of some frames to their middle or their end.

    A still image that only gets a little brighter or darker, as at the end of a fade, has none.
    """
    fastest = max(frame.row["peak"] for frame in frames[:-1])
    first = frames[0].quarter
    changes = [0.0]
    for later in frames[SAMPLING].quarter, frames[-1].quarter:
        gain = np.clip(cv2.mean(first)[0] / max(cv2.mean(later)[0], 1), 1 / _MAX_GAIN, _MAX_GAIN)
        later = later * np.float32(gain)
        largest = cv2.norm(first, later, cv2.NORM_INF)
        if largest > _GROWTH * fastest or not _is_grain(first, later, largest):
            changes.append(largest)
    return max(changes)


def _is_grain(one: np.ndarray, other: np.ndarray, largest: float) -> bool:
    """Whether two small lumas, whose `largest` difference is known, differ alike everywhere."""
    if not 0 < largest < _GRAIN_PEAK * _MAX_GRAIN:
        return False
    # Black bars have no grain.
    changes = cv2.absdiff(one, other)[np.maximum(one, other) > 2]
    typical = float(np.median(changes)) if len(changes) else 0
    return typical < _MAX_GRAIN and largest < _GRAIN_PEAK * typical


def _unexplained(one: np.ndarray, other: np.ndarray, flow: cv2.DISOpticalFlow) -> float:
    """The typical change of a cell between two small lumas once these are aligned, and equally bright."""
    vectors = flow.calc(one.astype(np.uint8), other.astype(np.uint8), None)  # type: ignore[call-overload]
    rows, columns = np.indices(one.shape, np.float32)
    places = columns + vectors[..., 0], rows + vectors[..., 1]
    # What has left the frame keeps its value in `one`, and so has not changed.
    aligned = cv2.remap(other, *places, cv2.INTER_LINEAR, one.copy(), cv2.BORDER_TRANSPARENT)
    cells = cv2.resize(aligned - one, (cuts.CELLS, cuts.CELLS), interpolation=cv2.INTER_AREA)
    return float(np.median(np.abs(cells - np.median(cells))))

"""Reduces each frame of a video to the few numbers from which its excerpts are chosen."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Iterator

import cv2
import numpy as np

from pipelines.clips import cuts, repeats

HEIGHT, WIDTH = 144, 256
"""The size of a *thumbnail*: evenly spaced pixels of a frame, whatever its shape."""

BLACK = 20
"""The highest 8-bit level that counts as black. Bars from analogue sources are not quite 0."""

HOLD = 4
"""An image is frozen if it is still there this many frames later. Animation holds it for three."""

MEASURES = np.dtype(
    [
        ("stamp", np.int64),  # see `video.seeking`; 0 if frames are found by their number
        ("cells", np.uint8, (cuts.CELLS, cuts.CELLS, 3)),  # see `cuts.signature`
        ("descriptor", np.float16, (repeats.DESCRIPTOR,)),  # see `repeats.describe`; 0 if blank
        ("detail", np.float32),  # the energy of the luma's gradient
        ("flat", np.bool_),  # it shows almost nothing, or text on a plain ground
        ("step", np.float32),  # the mean change of luma to the next frame, in 8-bit levels
        ("likeness", np.float32),  # the correlation of its luma with that of the next frame
        ("frozen", np.bool_),  # the frame `HOLD` later shows the same image
    ]
)
"""What is known about a frame."""

_SMALLEST_PICTURE = 0.2
"""The least share of a frame that is not black. An upright video between bars fills 0.32."""
_PLAIN_LEVELS = 5
_MAX_PLAIN = 0.6
"""The highest share of a picture that may lie within `_PLAIN_LEVELS` neighbouring levels."""
_MIN_CONTRAST = 4.0
"""The least standard deviation of a picture's luma, in 8-bit levels."""
_MIN_MOTION = 4.0
"""Compression changes the cells of a frozen image by up to this many 8-bit levels."""
_MAX_GRAIN = 1.5
"""The highest median change of cells, in 8-bit levels, that grain alone explains."""
_GRAIN_PEAK = 9.0
"""The largest of the changes by compressed grain is under this multiple of their median."""


def measure(thumbnails: Iterable[tuple[int, np.ndarray]]) -> Iterator[tuple[object, ...]]:
    """Yield a row of `MEASURES` for each (stamp, thumbnail) of consecutive frames.

    A thumbnail is (HEIGHT, WIDTH, 3) uint8 RGB. Rows are yielded `HOLD` frames late, because they
    compare a frame with later ones.
    """
    waiting: deque[tuple[tuple[object, ...], np.ndarray]] = deque()

    def finish_first() -> tuple[object, ...]:
        own, luma = waiting.popleft()
        step, likeness = _change(luma, waiting[0][1]) if waiting else (0.0, 1.0)
        later = [waiting[HOLD - 1][1], waiting[HOLD // 2 - 1][1]] if len(waiting) == HOLD else []
        is_frozen = bool(later) and all(_is_same_image(luma, other) for other in later)
        return *own, step, likeness, is_frozen

    for stamp, thumbnail in thumbnails:
        luma = cv2.cvtColor(thumbnail, cv2.COLOR_RGB2GRAY)
        half = cv2.resize(luma, (WIDTH // 2, HEIGHT // 2), interpolation=cv2.INTER_AREA)
        half = half.astype(np.float32)
        quarter = cv2.resize(half, (WIDTH // 4, HEIGHT // 4), interpolation=cv2.INTER_AREA)
        descriptor, is_flat = _describe_picture(luma, half)
        own = stamp, cuts.signature(thumbnail), descriptor, _detail(half), is_flat
        waiting.append((own, quarter))
        if len(waiting) > HOLD:
            yield finish_first()
    while waiting:
        yield finish_first()


def _describe_picture(luma: np.ndarray, half: np.ndarray) -> tuple[np.ndarray | int, bool]:
    """The descriptor and the flatness of the picture between the black bars of a thumbnail.

    `luma` is the thumbnail's in uint8, and `half` is the same in float32 at half the size.
    """
    left, top, width, height = cv2.boundingRect((luma > BLACK).view(np.uint8))
    if width * height < _SMALLEST_PICTURE * luma.size:
        return 0, True
    picture = luma[top : top + height, left : left + width]
    counts = cv2.calcHist([picture], [0], None, [256], [0, 256]).ravel()
    plain = np.convolve(counts, np.ones(_PLAIN_LEVELS, np.float32)).max() / picture.size
    inner = half[top // 2 + 1 : (top + height) // 2 - 1, left // 2 + 1 : (left + width) // 2 - 1]
    is_flat = bool(plain > _MAX_PLAIN or cv2.meanStdDev(inner)[1].item() < _MIN_CONTRAST)
    descriptor = repeats.describe(inner)
    return 0 if descriptor is None else descriptor, is_flat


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


def _change(one: np.ndarray, other: np.ndarray) -> tuple[float, float]:
    """The mean absolute difference and the correlation of two lumas of one size."""
    step = cv2.norm(one, other, cv2.NORM_L1) / one.size
    (_, spread), (_, other_spread) = cv2.meanStdDev(one), cv2.meanStdDev(other)
    _, spread_of_difference = cv2.meanStdDev(one - other)
    covariance = (spread**2 + other_spread**2 - spread_of_difference**2).item() / 2
    return step, covariance / max((spread * other_spread).item(), 1e-3)


def _is_same_image(one: np.ndarray, other: np.ndarray) -> bool:
    """Whether two small lumas differ only by compression and grain."""
    largest = cv2.norm(one, other, cv2.NORM_INF)
    if largest < _MIN_MOTION:
        return True
    if largest > _GRAIN_PEAK * _MAX_GRAIN:
        return False
    # Black bars have no grain.
    typical = float(np.median(cv2.absdiff(one, other)[np.maximum(one, other) > 2]))
    return typical < _MAX_GRAIN and largest < _GRAIN_PEAK * typical

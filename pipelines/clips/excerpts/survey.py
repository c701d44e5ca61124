"""Measures all frames of a video or a folder of frames, in pieces that workers can share.

Where the pieces begin depends only on the file, so any number of workers gives the same measures.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Callable, Generator, Iterator, Sequence
from contextlib import ExitStack, closing
from dataclasses import dataclass, replace
from fractions import Fraction
from functools import lru_cache
from itertools import accumulate, takewhile
from pathlib import Path

import av
import cv2
import numpy as np
from av.video.reformatter import ColorRange, VideoReformatter

from pipelines.clips import video
from pipelines.clips.corpora.source_clips import Frames, Video
from pipelines.clips.excerpts.measures import (
    AHEAD,
    COLUMNS,
    HEIGHT,
    MEASURES,
    SAMPLING,
    WIDTH,
    Seen,
    measure,
)
from pipelines.clips.video.seeking import Stretch, open_at, stretches
from pipelines.support.errors import VSRError

PIECE = 500
"""The least frames in a piece of a long video. Opening the file costs as much as a few frames."""

_TO_FULL_RANGE = np.interp(np.arange(256), [16, 235], [0, 255]).round().astype(np.uint8)
_SCALARS = [name for name in MEASURES.names or () if name not in ("cells", "descriptor")]


@dataclass(frozen=True)
class Outline:
    """What is known about a video before it is decoded.

    Attributes:
        stretches: its pieces.
        has_stamps: whether its frames are found by their stamps, instead of their numbers.
        size: the (height, width) of its frames.
        tagged_interlaced: whether its file says that it is interlaced.
        pixel_aspect: the width of its pixels over their height, before any rotation.
        fault: why it cannot be read at all.
    """

    stretches: Sequence[Stretch] = ()
    has_stamps: bool = False
    size: tuple[int, int] = (0, 0)
    tagged_interlaced: bool = False
    pixel_aspect: Fraction = Fraction(1)
    fault: str | None = None


@dataclass(frozen=True)
class Piece:
    """The `measures` of the frames of one stretch.

    If the stretch cannot be decoded, `fault` says why, and the measures are zeros.
    """

    measures: np.ndarray
    fault: str | None = None


class LocalFile:
    """Gives the path of a video, and keeps the last one, so that a bucket's is downloaded once."""

    def __init__(self) -> None:
        self._stack = ExitStack()
        self._last: tuple[Video, Path] | None = None

    def __call__(self, location: Video) -> Path:
        if self._last is None or self._last[0] != location:
            self._last = None
            self._stack.close()
            self._last = location, self._stack.enter_context(location.place.local(location.name))
        return self._last[1]

    def explain(self, error: VSRError, location: Video | Frames) -> str:
        """An error's message without the place of the file on this machine, for the record."""
        message = str(error)
        if isinstance(location, Video) and self._last:
            message = message.replace(str(self._last[1]), "the file")
        return message.replace(f"{location.place}/", "")


def outline(location: Video | Frames) -> Iterator[Outline]:
    """A worker that yields the outline of one video. It reads the file, but decodes one frame."""
    local = LocalFile()
    try:
        if isinstance(location, Frames):
            count = len(location.names)
            starts = range(0, count, PIECE)
            parts = [Stretch(at, at + PIECE, min(PIECE, count - at)) for at in starts]
            yield Outline(parts, False, location.first_size())
            return
        path = local(location)
        info = video.probe(path, first_only=True)
        video.check_pixels(path, info, deep=True, alpha="drop")
        parts, has_stamps = stretches(path, PIECE)
        size = info.height, info.width
        aspect = info.pixel_aspect if info.coded == size else 1 / info.pixel_aspect
        yield Outline(parts, has_stamps, size, info.interlaced, aspect)
    except VSRError as error:
        yield Outline(fault=local.explain(error, location))


Job = tuple[Video | Frames, Stretch, int]
"""A video, one of its stretches, and the number of the frames before that."""


def jobs(location: Video | Frames, outline: Outline) -> list[Job]:
    """The jobs with which a `Surveyor` measures all of a video."""
    firsts = accumulate((stretch.frames for stretch in outline.stretches), initial=0)
    return [(location, *each) for each in zip(outline.stretches, firsts, strict=False)]


class Surveyor:
    """A worker that measures one stretch of a video per call, and yields its `Piece`."""

    def __init__(self) -> None:
        self._local = LocalFile()

    def __call__(self, job: Job) -> Iterator[Piece]:
        location, stretch, first = job
        try:
            if isinstance(location, Frames):
                yield _measure_images(location, stretch, first)
            else:
                yield _measure_video(self._local(location), stretch, first)
        except VSRError as error:
            fault = self._local.explain(error, location)
            yield Piece(np.zeros(stretch.frames, MEASURES), fault=fault)


def _measure_images(location: Frames, stretch: Stretch, first: int) -> Piece:
    assert stretch.start is not None and stretch.end is not None
    part = replace(location, names=location.names[stretch.start : stretch.end + AHEAD])

    def seen(number: int, rgb: np.ndarray) -> Seen:
        thumbnail = cv2.resize(rgb, (WIDTH, HEIGHT), interpolation=cv2.INTER_NEAREST_EXACT)
        luma = None if number % SAMPLING else cv2.cvtColor(rgb, cv2.COLOR_RGB2GRAY)
        return Seen(0, (rgb.shape[0], rgb.shape[1]), thumbnail, None, luma)

    frames = (seen(number, frame["rgb"]) for number, frame in enumerate(part.read(), first))
    return Piece(np.fromiter(measure(frames), MEASURES, stretch.frames))


def _measure_video(path: Path, stretch: Stretch, first: int) -> Piece:
    to_thumbnail, to_columns, to_luma = _thinner("rgb24"), _thinner("gray"), _thinner("gray")

    def seen() -> Generator[Seen]:
        with open_at(path, stretch.start, rough="noref") as (_, frames):
            beyond = 0
            for number, frame in enumerate(frames, first):
                height, width = frame.height, frame.width
                thumbnail = to_thumbnail(frame, HEIGHT, WIDTH)
                columns = to_columns(frame, height, COLUMNS)
                luma = None if number % SAMPLING else to_luma(frame, height, width)
                yield Seen(frame.pts or 0, (height, width), thumbnail, columns, luma)
                beyond += stretch.end is not None and (frame.pts or 0) >= stretch.end
                if beyond == AHEAD:
                    return

    def is_inside(row: tuple[object, ...]) -> bool:
        return stretch.end is None or row[0] < stretch.end  # type: ignore[operator]

    with closing(seen()) as decoded:
        rows = takewhile(is_inside, measure(decoded))
        return Piece(np.fromiter(rows, MEASURES))


def _thinner(pixels: str) -> Callable[[av.VideoFrame, int, int], np.ndarray]:
    """A function that takes so many evenly spaced rows and columns of a frame, in a format."""
    reformatter = VideoReformatter()

    def thin(frame: av.VideoFrame, rows: int, columns: int) -> np.ndarray:
        if pixels == "gray" and frame.format.name == "yuv420p":  # the usual case, four times faster
            plane = frame.planes[0]
            luma = np.frombuffer(memoryview(plane), np.uint8).reshape(plane.height, -1)
            thinned: np.ndarray = luma[:, : plane.width]
            if columns != plane.width:
                thinned = cv2.resize(thinned, (columns, rows), interpolation=cv2.INTER_NEAREST)
            is_full = frame.color_range == ColorRange.JPEG
            return thinned.copy() if is_full else cv2.LUT(thinned, _TO_FULL_RANGE)
        small = reformatter.reformat(frame, columns, rows, pixels, interpolation="POINT", threads=1)
        return small.to_ndarray()

    return thin


class Survey:
    """The measures of all frames of one video. Only a few pieces are in memory at a time.

    Args:
        load: returns the piece of the stretch with a number.

    Attributes:
        frames: the number of frames.
        scalars: (frames,) the fields of `MEASURES` other than `cells` and `descriptor`.
        damaged: (frames,) whether a frame's stretch could not be decoded.
        fault: why the video, or the first of those stretches, could not be read.
    """

    def __init__(self, outline: Outline, load: Callable[[int], Piece]) -> None:
        self.outline = outline
        self._load = lru_cache(maxsize=3)(load)
        scalar = np.dtype([(name, MEASURES[name]) for name in _SCALARS])
        scalars, damaged = [np.zeros(0, scalar)], [np.zeros(0, bool)]
        self.fault = outline.fault
        for piece in map(self._load, range(len(outline.stretches))):
            scalars.append(piece.measures[_SCALARS].astype(scalar))
            damaged.append(np.full(len(piece.measures), piece.fault is not None))
            self.fault = self.fault or piece.fault
        self._starts = list(accumulate(map(len, scalars)))
        self.frames = self._starts[-1]
        self.scalars, self.damaged = np.concatenate(scalars), np.concatenate(damaged)
        self.release()

    def descriptor(self, frame: int) -> np.ndarray:
        """The descriptor (144,) of the frame with this number."""
        number = bisect_right(self._starts, frame) - 1
        return _unit(self._load(number).measures["descriptor"][frame - self._starts[number]])

    def cells(self, start: int, stop: int) -> np.ndarray:
        """The `cells` of the frames from `start` to before `stop` or the end, (T, 16, 16, 3)."""
        parts = []
        for number in range(bisect_right(self._starts, start) - 1, len(self._starts) - 1):
            first = self._starts[number]
            if first >= stop:
                break
            parts.append(self._load(number).measures["cells"][max(0, start - first) : stop - first])
        return np.concatenate(parts)

    def descriptors(self) -> Iterator[tuple[int, np.ndarray]]:
        """Yield the first frame's number and the descriptors (T, 144) of each piece."""
        for number, start in enumerate(self._starts[:-1]):
            yield start, _unit(self._load(number).measures["descriptor"])

    def release(self) -> None:
        """Free the pieces that are in memory. They are loaded again when they are needed."""
        self._load.cache_clear()


def _unit(descriptors: np.ndarray) -> np.ndarray:
    """Stored descriptors in float32, with the length 1 that rounding took; zeros stay zeros."""
    exact = descriptors.astype(np.float32)
    return np.asarray(exact / np.linalg.norm(exact, axis=-1, keepdims=True).clip(1e-6))

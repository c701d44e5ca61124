"""Measures all frames of a video or a folder of frames, in pieces that workers can share.

Where the pieces begin depends only on the file, so any number of workers gives the same measures.
"""

from __future__ import annotations

from bisect import bisect_right
from collections import Counter
from collections.abc import Callable, Generator, Iterator, Sequence
from contextlib import ExitStack, closing
from dataclasses import dataclass, replace
from functools import lru_cache
from itertools import accumulate, takewhile
from pathlib import Path

import cv2
import numpy as np
from av.video.reformatter import VideoReformatter

from pipelines.clips import video
from pipelines.clips.corpora.source_clips import Frames, Video
from pipelines.clips.excerpts.measures import HEIGHT, HOLD, MEASURES, WIDTH, measure
from pipelines.clips.video.fields import Fields, detect
from pipelines.clips.video.seeking import Stretch, open_at, stretches
from pipelines.support.errors import VSRError

PIECE = 500
"""The least frames in a piece of a long video. Opening the file costs as much as a few frames."""

_FIELD_FRAMES = 31
"""The frames of each piece in which interlacing is looked for: six cycles of telecine."""
_FIELD_COLUMNS = 128
_SCALARS = ["stamp", "detail", "flat", "step", "likeness", "frozen"]


@dataclass(frozen=True)
class Outline:
    """What is known about a video before it is decoded.

    Attributes:
        stretches: its pieces.
        has_stamps: whether its frames are found by their stamps, instead of their numbers.
        size: the (height, width) of its frames.
        tagged_interlaced: whether its file says that it is interlaced.
        fault: why it cannot be read at all.
    """

    stretches: Sequence[Stretch] = ()
    has_stamps: bool = False
    size: tuple[int, int] = (0, 0)
    tagged_interlaced: bool = False
    fault: str | None = None


@dataclass(frozen=True)
class Piece:
    """The `measures` of the frames of one stretch, and how these are interlaced.

    If the stretch cannot be decoded, `fault` says why, and the measures are zeros.
    """

    measures: np.ndarray
    interlacing: Fields | None = None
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
        yield Outline(parts, has_stamps, (info.height, info.width), info.interlaced)
    except VSRError as error:
        yield Outline(fault=local.explain(error, location))


class Surveyor:
    """A worker that measures one stretch of a video per call, and yields its `Piece`."""

    def __init__(self) -> None:
        self._local = LocalFile()

    def __call__(self, job: tuple[Video | Frames, Stretch]) -> Iterator[Piece]:
        location, stretch = job
        try:
            if isinstance(location, Frames):
                yield _measure_images(location, stretch)
            else:
                yield _measure_video(self._local(location), stretch)
        except VSRError as error:
            fault = self._local.explain(error, location)
            yield Piece(np.zeros(stretch.frames, MEASURES), fault=fault)


def _measure_images(location: Frames, stretch: Stretch) -> Piece:
    assert stretch.start is not None and stretch.end is not None
    part = replace(location, names=location.names[stretch.start : stretch.end + HOLD])
    thumbnails = (
        (0, cv2.resize(frame["rgb"], (WIDTH, HEIGHT), interpolation=cv2.INTER_NEAREST_EXACT))
        for frame in part.read()
    )
    return Piece(np.fromiter(measure(thumbnails), MEASURES, stretch.frames))


def _measure_video(path: Path, stretch: Stretch) -> Piece:
    to_thumbnail, to_lines = VideoReformatter(), VideoReformatter()
    lines: list[np.ndarray] = []

    def thumbnails() -> Generator[tuple[int, np.ndarray], None, None]:
        with open_at(path, stretch.start, rough=True) as (_, frames):
            for frame in frames:
                if len(lines) < _FIELD_FRAMES:
                    # Interlacing shows between lines, so only the columns are thinned.
                    luma = to_lines.reformat(
                        frame,
                        _FIELD_COLUMNS,
                        frame.height,
                        "gray",
                        interpolation="POINT",
                        threads=1,
                    )
                    lines.append(luma.to_ndarray().copy())
                small = to_thumbnail.reformat(
                    frame, WIDTH, HEIGHT, "rgb24", interpolation="POINT", threads=1
                )
                yield frame.pts or 0, small.to_ndarray()

    def is_inside(row: tuple[object, ...]) -> bool:
        return stretch.end is None or row[0] < stretch.end  # type: ignore[operator]

    with closing(thumbnails()) as decoded:
        measures = np.fromiter(takewhile(is_inside, measure(decoded)), MEASURES)
    same_size = [luma for luma in lines if luma.shape == lines[0].shape]
    return Piece(measures, detect(same_size))


class Survey:
    """The measures of all frames of one video. Only a few pieces are in memory at a time.

    Args:
        load: returns the piece of the stretch with a number.

    Attributes:
        frames: the number of frames.
        scalars: (frames,) the fields of `MEASURES` other than `cells` and `descriptor`.
        damaged: (frames,) whether a frame's stretch could not be decoded.
        fault: why the video, or the first of those stretches, could not be read.
        interlacing: how most of the video is interlaced; None if it is progressive.
    """

    def __init__(self, outline: Outline, load: Callable[[int], Piece]) -> None:
        self.outline = outline
        self._load = lru_cache(maxsize=3)(load)
        scalar = np.dtype([(name, MEASURES[name]) for name in _SCALARS])
        scalars, damaged = [np.zeros(0, scalar)], [np.zeros(0, bool)]
        self.fault = outline.fault
        votes: Counter[Fields | None] = Counter()
        for piece in map(self._load, range(len(outline.stretches))):
            scalars.append(piece.measures[_SCALARS].astype(scalar))
            damaged.append(np.full(len(piece.measures), piece.fault is not None))
            self.fault = self.fault or piece.fault
            votes[piece.interlacing] += 1
        self._starts = list(accumulate(map(len, scalars)))
        self.frames = self._starts[-1]
        self.scalars, self.damaged = np.concatenate(scalars), np.concatenate(damaged)
        self.interlacing = _most_likely(votes, outline.tagged_interlaced)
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


def _most_likely(votes: Counter[Fields | None], is_tagged: bool) -> Fields | None:
    """The interlacing of a video, given what each of its pieces showed.

    A piece without motion looks progressive, so the file's tag decides unless most pieces disagree.
    """
    progressive = votes.pop(None, 0)
    if votes and (is_tagged or votes.total() > progressive):
        return votes.most_common(1)[0][0]
    return Fields("auto") if is_tagged else None

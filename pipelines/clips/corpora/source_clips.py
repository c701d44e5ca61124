"""Source clips: their names, splits and locations, and the rules for naming frame files."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from functools import lru_cache
from itertools import chain
from typing import Literal, cast

from pipelines import params
from pipelines.clips import gbuffers
from pipelines.clips.places import Folder, Place, map_concurrently
from pipelines.clips.store import Frame
from pipelines.clips.video.images import (
    EXR,
    HEADER_BYTES,
    PICTURES,
    PNG_SIGNATURE,
    Header,
    decode_picture,
    read_header,
)
from pipelines.support.errors import VSRError

FRAMES_FPS = 25.0
"""Frame rate of frame folders without a given rate, as ffmpeg assumes for images."""

_NUMBER = re.compile(r"\d+")

_MAX_HEADERS = 1000
"""Maximum number of clips whose first frame is checked before any work."""

_MAX_NAMED = 50
"""Maximum number of faulty clips that an error names."""


@dataclass(frozen=True)
class Frames:
    """The image files of a clip, in order.

    `size` is the (height, width) that every frame must have; None requires that of the first.
    `buffers` are the G-buffer files, one per frame, or none.
    """

    place: Place
    names: tuple[str, ...]
    size: tuple[int, int] | None = None
    buffers: tuple[str, ...] = ()

    def check_first(self) -> None:
        """Check the header of the first frame.

        Raises:
            VSRError: it is not a readable image, or has the wrong size.
        """
        size = self.first_size()
        self._check_size(size, self.names[0], self.size or size)

    def first_size(self) -> tuple[int, int]:
        """(height, width) of the first frame, from its header.

        Raises:
            VSRError: it is not a readable image.
        """
        return self._header(self.names[0], deep=False).size

    def headers(self, *, deep: bool = False) -> list[Header]:
        """The headers of all frames; `deep` accepts more than 8 bits per channel.

        Raises:
            VSRError: a frame is not a readable image, or has the wrong size.
        """
        headers = [self._header(name, deep) for name in self.names]
        for name, header in zip(self.names, headers, strict=True):
            self._check_size(header.size, name, self.size or headers[0].size)
        return headers

    def _header(self, name: str, deep: bool) -> Header:
        head = self.place.head(name, HEADER_BYTES)
        return read_header(
            head if head.startswith(PNG_SIGNATURE) else self.place.read(name),
            str(self.place / name),
            deep=deep,
        )

    def read(self) -> Iterator[Frame]:
        """Yield the frames: `rgb` (H, W, 3) uint8, and the columns of `gbuffers.read`.

        Raises:
            VSRError: a file is missing or damaged, or has the wrong size.
        """
        size = self.size
        for index, name in enumerate(self.names):
            rgb = decode_picture(self.place.read(name), str(self.place / name))
            size = size or (rgb.shape[0], rgb.shape[1])
            self._check_size((rgb.shape[0], rgb.shape[1]), name, size)
            buffers = self.read_buffers(self.buffers[index], size) if self.buffers else {}
            yield {"rgb": rgb, **buffers}

    def read_buffers(self, name: str, size: tuple[int, int]) -> Frame:
        """Read one of `buffers`, whose frame has this (height, width); see `gbuffers.read`."""
        buffers = gbuffers.read(self.place.read(name), str(self.place / name))
        for array in buffers.values():
            if array.shape[:2] != size:
                raise VSRError(
                    f"{self.place / name} is {array.shape[1]}x{array.shape[0]} but its frame is "
                    f"{size[1]}x{size[0]}: render both at one size."
                )
        return buffers

    def _check_size(self, found: tuple[int, int], name: str, size: tuple[int, int]) -> None:
        if found == size:
            return
        prefix = f"{self.place / name} is {found[1]}x{found[0]} but"
        if self.size:
            raise VSRError(
                f"{prefix} the corpus is published with {size[1]}x{size[0]}: unpack it again."
            )
        raise VSRError(
            f"{prefix} {self.names[0]} is {size[1]}x{size[0]}: "
            "all frames of a clip must have the same size."
        )


@dataclass(frozen=True)
class Video:
    """The video file of a clip.

    `kept` is the range of frames that belong to the clip; None means all, not yet counted. `matrix`
    and `levels` apply if the file has no such tags, see `video.with_colours`.
    """

    place: Place
    name: str
    kept: range | None = None
    matrix: str | None = None
    levels: str | None = None


@dataclass(frozen=True)
class LrRender:
    """The location of a clip that the `parallax` corpus renders directly at LR size."""

    corpus: params.Parallax


@dataclass(frozen=True)
class OwnFiles:
    """The location of a clip that a user's function reads; see `by_code.py`.

    Attributes:
        place: the corpus's folder.
        paths: the files and folders in it that the function gets as arguments.
        names: all files at or below these paths.
        keywords: the function's keyword arguments, as JSON.
    """

    place: Folder
    paths: tuple[str, ...]
    names: tuple[str, ...]
    keywords: str


SideLayout = Literal["clip", "frame", "mask"]
"""What one file of side information holds: a whole clip, a frame, or one mask of a frame."""


@dataclass(frozen=True)
class SideFiles:
    """The files with one kind of side information of a clip, such as its depth.

    Attributes:
        side: the name of the side information.
        place: the corpus's folder.
        pattern: the files' path in `place`, with `{frame}` left in it.
        layout: what one file holds.
        by_frame: for each frame, the paths of its files in `place`. A file of the whole clip is the
            only entry.
    """

    side: str
    place: Place
    pattern: str
    layout: SideLayout
    by_frame: tuple[tuple[str, ...], ...]

    def __str__(self) -> str:
        return str(self.place / self.pattern)

    @property
    def names(self) -> list[str]:
        """The paths of all files in `place`."""
        return list(chain.from_iterable(self.by_frame))


@dataclass(frozen=True)
class SourceClip:
    """A clip of a corpus before ingest.

    `location` is the image files or video that hold its frames, or the corpus that renders them.
    `source` is its path in the corpus, with `/` on every system. `fps` is in frames per second,
    None for a video, which has its own. `parameters` are further facts from the corpus's layout
    (JSON values). `region` is (top, left, height, width) of the pixels that belong to the clip;
    None for all. `caption` describes the clip to networks that read text; "" if it has none. `side`
    has the files of its side information.
    """

    name: str
    split: params.Split
    source: str
    fps: float | None
    location: Frames | Video | OwnFiles | params.Parallax | params.Collage | LrRender
    parameters: dict[str, object] = field(default_factory=dict)
    region: tuple[int, int, int, int] | None = None
    caption: str = ""
    side: tuple[SideFiles, ...] = ()


def frame_count(location: object) -> int:
    """The number of frames of a `Frames` location, or of a `Video` whose `kept` range is set."""
    if isinstance(location, Frames):
        return len(location.names)
    assert isinstance(location, Video) and location.kept is not None
    return len(location.kept)


def for_each[T, U](
    function: Callable[[T], U], items: Iterable[T], *, concurrently: bool = False
) -> list[U]:
    """Map a function over the clips of a corpus, and report all their errors together.

    Raises:
        VSRError: the function failed for some clips. A single error is re-raised unchanged.
    """

    def attempt(item: T) -> U | VSRError:
        try:
            return function(item)
        except VSRError as error:
            return error

    outcomes = map_concurrently(attempt, items) if concurrently else list(map(attempt, items))
    errors = list(
        {str(outcome): outcome for outcome in outcomes if isinstance(outcome, VSRError)}.values()
    )
    if len(errors) == 1:
        raise errors[0]
    if errors:
        shown = "".join(f"\n  {error}" for error in errors[:_MAX_NAMED])
        more = f"\n  and {len(errors) - _MAX_NAMED} more" * (len(errors) > _MAX_NAMED)
        raise VSRError(f"{len(errors)} of {len(outcomes)} clips cannot be used:{shown}{more}")
    return cast("list[U]", outcomes)


def check_first_frames(clips: Sequence[SourceClip]) -> None:
    """Check the first frame of every clip, or of 1,000 evenly spaced clips if there are more.

    All other frames are checked when they are read, because fetching every header from a bucket
    takes minutes.

    Raises:
        VSRError: see `Frames.check_first` and `for_each`.
    """
    sample = clips[:: -(-len(clips) // _MAX_HEADERS)] if clips else []
    for_each(
        Frames.check_first,
        [clip.location for clip in sample if isinstance(clip.location, Frames)],
        concurrently=True,
    )


def png_names(files: Sequence[str]) -> tuple[str, ...]:
    """The PNG files among `files`, in the given order."""
    return tuple(name for name in files if name.lower().endswith(".png"))


def frame_names(files: Sequence[str]) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Split the images among `files` into (frames of a clip, other images), keeping their order.

    Frames are a series: names that differ only in their numbers. A cover, a thumbnail or a few
    copies beside a series count as other images. EXR files are frames only if there are no other
    images; otherwise they are G-buffers.
    """
    return _frame_names(tuple(files))


@lru_cache(maxsize=8)  # the clips of a large corpus mostly have the same file names
def _frame_names(files: tuple[str, ...]) -> tuple[tuple[str, ...], tuple[str, ...]]:
    images = [name for name in files if _suffix(name) in PICTURES and _suffix(name) != EXR]
    images = images or [name for name in files if _suffix(name) == EXR]
    main, *others = _series(tuple(images)) or [()]
    rest = [name for series in others for name in series]
    if len(main) < 2 or not rest:
        return tuple(images), ()
    only_numbered = _ends_in_number(main[0]) and not any(map(_ends_in_number, rest))
    continued = any(len(series) > 1 and not _shared_numbers(main, series) for series in others)
    if only_numbered or (len(main) >= 2 * len(rest) and not continued):
        return tuple(main), tuple(name for name in images if name in rest)
    return tuple(images), ()


def is_sequence(names: Sequence[str]) -> bool:
    """Whether several of these file names differ only in their numbers."""
    return any(len(series) > 1 for series in _series(tuple(names)))


def frame_numbers(names: Sequence[str]) -> list[int] | None:
    """Extract each frame's number from its file name.

    It is the number that changes from name to name, wherever it stands, or the last number if none
    changes. The result is None if the names have no number, are not one series, or differ in more
    than one number.
    """
    if len(_series(tuple(names))) != 1:
        return None
    columns = list(zip(*(map(int, _NUMBER.findall(_stem(name))) for name in names), strict=True))
    changing = [column for column in columns if len(set(column)) > 1] or columns[-1:]
    return list(changing[0]) if len(changing) == 1 else None


@lru_cache(maxsize=8)
def _series(names: tuple[str, ...]) -> tuple[tuple[str, ...], ...]:
    """Group file names that differ only in their numbers and suffixes, largest group first."""
    groups: dict[object, list[str]] = {}
    for name in names:
        words = tuple(_NUMBER.split(_stem(name)))
        groups.setdefault(words if len(words) > 1 else name, []).append(name)
    ordered = sorted(
        groups.values(), key=lambda series: (len(series), _ends_in_number(series[0])), reverse=True
    )
    return tuple(map(tuple, ordered))


def _shared_numbers(one: Sequence[str], other: Sequence[str]) -> set[int]:
    return set(frame_numbers(one) or ()) & set(frame_numbers(other) or ())


def _stem(name: str) -> str:
    return name.rpartition(".")[0]


def _suffix(name: str) -> str:
    return name[len(_stem(name)) :].lower()


def _ends_in_number(name: str) -> bool:
    return _stem(name)[-1:].isdecimal()


def listed(names: Sequence[str], most: int = 8) -> str:
    """Join the first `most` names for a message, and count the rest: `a, b and 9 more`."""
    more = f" and {len(names) - most} more" if len(names) > most else ""
    return f"{', '.join(names[:most])}{more}"


def numbering_fault(names: Sequence[str]) -> str | None:
    """Describe a gap or duplicate in a clip's frame numbers, or return None if there is none.

    `names` are file names in natural order; having none is a fault too. The description continues a
    sentence about the clip: `lacks frame 7, after 6.png`. Numbers must increase in equal steps.
    Time stamps are accepted too: their steps differ by one unit of rounding.
    """
    if not names:
        return "has no frames, PNG or other images"
    main, *others = _series(tuple(names))
    for series in others:
        if len(_shared_numbers(main, series)) > 1:
            return (
                f"has two series of frames with the same numbers, such as {main[0]} and {series[0]}"
            )
    numbers = frame_numbers(names)
    if numbers is None or len(names) < 2:
        return None
    steps = [after - before for before, after in zip(numbers, numbers[1:], strict=False)]
    step = min(steps)
    if 0 not in steps and max(steps) - step == 1 and step > 1:  # time stamps, rounded to a unit
        return None
    if step > 1 and not _ends_in_number(names[0]):  # time stamps with a unit, such as `33ms`
        return None
    for index, distance in enumerate(steps):
        if distance == 0:
            return f"has {names[index]} and {names[index + 1]}, the same number"
        if step and distance != step:
            return f"lacks frame {numbers[index] + step}, after {names[index]}"
    return None

"""Measures the clips of a corpus, from file headers, from its manifest, or as they were published.

No frame is decoded, so this takes seconds even for terabytes of footage.
"""

from __future__ import annotations

import logging
from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import astuple, dataclass, field, replace
from fractions import Fraction
from pathlib import Path
from typing import NamedTuple

import av

from pipelines import params
from pipelines.clips import places, readers
from pipelines.clips.corpora import (
    official_lists,
    own_footage,
    pairs,
    reds,
    selection,
    testsets,
    vimeo90k,
)
from pipelines.clips.corpora.registry import LAYOUTS
from pipelines.clips.corpora.source_clips import Frames, SourceClip, Video
from pipelines.clips.datasets import locations
from pipelines.clips.excerpts import framing
from pipelines.clips.store import Store
from pipelines.clips.video.process import damaged
from pipelines.clips.video.reader import VideoReader
from pipelines.graph.sizes import CorpusSize, Pixels
from pipelines.support import layout
from pipelines.support.errors import VSRError

_SAMPLE = 200
"""The most clips of a split whose headers are read. They stand for all of its clips."""


class Shape(NamedTuple):
    """The number of frames of a clip, and their size."""

    frames: int
    height: int
    width: int

    @property
    def pixels(self) -> int:
        """The pixels of all its frames."""
        return self.frames * self.height * self.width


Shapes = Mapping[tuple[str, Shape], int | Fraction]
"""The number of clips by their split and shape. It is a fraction if a sample stands for them."""


@dataclass(frozen=True)
class MeasuredCorpus(CorpusSize):
    """The pixels of a corpus, with the `shapes` of its HR clips."""

    shapes: Shapes = field(default_factory=dict)

    @staticmethod
    def of(hr: Shapes, lr: Shapes | None = None) -> MeasuredCorpus:
        """Add up the pixels of the HR clips, and of the LR clips that come with them."""
        return MeasuredCorpus(_pixels(hr), _pixels(lr or {}), hr)

    def typical(self, split: str | None) -> Shape:
        """The shape with the most pixels in a split, or among all clips if the split has none."""
        of_split = [key for key in self.shapes if key[0] == split] or list(self.shapes)
        _, shape = max(of_split, key=lambda key: (self.shapes[key] * key[1].pixels, key))
        return shape


def _pixels(shapes: Shapes) -> Pixels:
    by_split: Counter[str] = Counter()
    for (split, shape), count in shapes.items():
        by_split[split] += int(count * shape.pixels)
    return Pixels(by_split, max((shape.pixels for _, shape in shapes), default=0))


def measure(
    root: Path, loaded: params.Params, name: str, is_ingested: bool
) -> MeasuredCorpus | None:
    """The size of a corpus, or None if it is not known. The stages report what is wrong with it."""
    corpus = loaded.corpora[name]
    if is_ingested:
        with suppress(VSRError):
            return of_ingested(root, name, corpus)
    with suppress(VSRError):
        return of_footage(root, corpus)
    return None if (root / corpus.source).exists() else as_published(corpus)


def as_published(corpus: params.Corpus) -> MeasuredCorpus | None:
    """The size of a published data set, without its files; None if its shapes are not known."""
    shapes: Counter[tuple[str, Shape]] = Counter()
    if isinstance(corpus, params.Reds):
        (shape,) = set(_shapes_in(reds.RELEASE))
        split, count = ("test", len(reds.REDS4))
        if corpus.partition == "official":
            split, count = "validation", reds.VALIDATION
        shapes.update(
            {("train", shape): reds.TRAIN + reds.VALIDATION - count, (split, shape): count}
        )
    elif isinstance(corpus, params.Vimeo90k):
        shape = Shape(*astuple(vimeo90k.RELEASE.shape))
        shapes["test", shape] = vimeo90k.RELEASE.test
        if locations.named_by(corpus.source) != "vimeo90k_t":  # which has only the test clips
            shapes["train", shape] = vimeo90k.RELEASE.train
    elif isinstance(corpus, params.TestSet):
        shapes.update(("test", shape) for shape in _shapes_in(testsets.RELEASES[corpus.kind]))
    return MeasuredCorpus.of(shapes) if shapes else None


def _shapes_in(release: official_lists.Release) -> list[Shape]:
    """The shape of each clip of a published data set."""
    if isinstance(release.clips, official_lists.Uniform):
        return [Shape(*astuple(release.clips.shape))] * release.clips.count
    return [Shape(*astuple(shape)) for shape in release.clips.values()]


def of_ingested(root: Path, name: str, corpus: params.Corpus) -> MeasuredCorpus:
    """Measure the corpus `name` from the manifests of its stores.

    Raises:
        VSRError: a store is missing or damaged.
    """
    lr_name = (
        params.GIVEN if isinstance(corpus, params.Pairs | params.Unpaired) else params.RENDERED
    )
    return MeasuredCorpus.of(
        _of_store(Store(root / layout.HR / name)),
        _of_store(Store(root / layout.LR / name / lr_name)),
    )


def of_footage(root: Path, corpus: params.Corpus) -> MeasuredCorpus:
    """Measure a corpus before it is ingested. It counts the most `excerpts` that videos can give.

    Raises:
        VSRError: the footage is missing or invalid, or it consists of videos in a bucket, which
            would have to be downloaded.
    """
    if isinstance(corpus, params.Embedded):
        return _of_embedded(corpus)
    if isinstance(corpus, params.OwnCorpus):
        raise VSRError(f"the size of {corpus.source} is known only once it is read.")
    with _without_warnings():
        place = places.find(corpus.source, root)
        located = selection.located(corpus, root)
        if isinstance(located, params.Pairs | params.Unpaired):
            hr, lr = pairs.both_sides(located, place)
            return MeasuredCorpus.of(_of_clips(hr), _of_clips(lr))
        if isinstance(located, params.Footage) and located.excerpts:
            return MeasuredCorpus.of(_of_clips(_whole_videos(located, place), located.excerpts))
        hr = LAYOUTS[type(located)](located, place)
        return MeasuredCorpus.of(_of_clips(hr), _of_clips(readers.list_rendered(corpus, root)))


@contextmanager
def _without_warnings() -> Iterator[None]:
    """Hide the remarks on the footage, which the stage `ingest` prints when it lists it again."""
    logger = logging.getLogger("pipelines.clips")
    level = logger.level
    logger.setLevel(logging.ERROR)
    try:
        yield
    finally:
        logger.setLevel(level)


def _of_embedded(corpus: params.Embedded) -> MeasuredCorpus:
    shape = Shape(corpus.frames, corpus.height, corpus.width)
    size = MeasuredCorpus.of({(split, shape): count for split, count in corpus.clips.items()})
    if isinstance(corpus, params.Parallax) and corpus.rendered:
        return replace(size, lr=size.hr.divided_by(corpus.rendered.scale**2))
    return size


def _of_store(store: Store) -> Shapes:
    shapes: Counter[tuple[str, Shape]] = Counter()
    for clip in store.clips.values():
        about = clip.attributes
        shapes[about.split, Shape(clip.frames, about.height, about.width)] += 1
    return shapes


def _whole_videos(corpus: params.Footage, place: places.Place) -> list[SourceClip]:
    """List each video of a corpus as one clip, since choosing its excerpts would decode it."""
    clips = own_footage.clips(corpus, place)
    counts = corpus.hold_out or {}
    enough = sum(counts.values()) <= len(clips)
    held_out = own_footage.evenly_held_out([clip.name for clip in clips], counts) if enough else {}
    return [replace(clip, split=held_out.get(clip.name, clip.split)) for clip in clips]


def _of_clips(clips: Sequence[SourceClip], excerpts: params.Excerpts | None = None) -> Shapes:
    """The shapes of source clips, or of the most `excerpts` that they can give."""
    _check_local(clips)
    shapes: dict[tuple[str, Shape], Fraction] = defaultdict(Fraction)
    for split in {clip.split for clip in clips}:
        of_split = [clip for clip in clips if clip.split == split]
        sample = of_split[:: -(-len(of_split) // _SAMPLE)]
        for clip in sample:
            count, shape = clips_of(clip, excerpts)
            if count and shape.pixels:
                shapes[split, shape] += Fraction(count * len(of_split), len(sample))
    return dict(shapes)


def list_footage(root: Path, corpus: params.Footage) -> list[SourceClip]:
    """List the whole clips of a corpus, without warnings. Raises like `of_footage`."""
    with _without_warnings():
        clips = own_footage.clips(selection.located(corpus, root), places.find(corpus.source, root))
    _check_local(clips)
    return clips


def _check_local(clips: Sequence[SourceClip]) -> None:
    """Raise `VSRError` if the clips are videos in a bucket, which would have to be downloaded."""
    for clip in clips:
        if isinstance(clip.location, Video) and isinstance(clip.location.place, places.Bucket):
            raise VSRError(f"the size of {clip.location.place} is known only once it is read.")


def clips_of(whole: SourceClip, excerpts: params.Excerpts | None) -> tuple[int, Shape]:
    """How many HR clips a source clip gives at most, and the shape of each."""
    try:
        shape = _shape(whole)
    except VSRError:  # the stage names it, and goes on with the others
        return 0, Shape(0, 0, 0)
    return _excerpts_of(shape, excerpts) if excerpts else (1, shape)


def _excerpts_of(video: Shape, excerpts: params.Excerpts) -> tuple[int, Shape]:
    """The most excerpts that a video can give, and the shape of each."""
    count = min(excerpts.per_video, video.frames // excerpts.frames)
    scaled = framing.scaled((video.height, video.width), Fraction(1), excerpts.height)
    return count, Shape(excerpts.frames, *framing.cropped(scaled, excerpts.width))


def _shape(clip: SourceClip) -> Shape:
    location = clip.location
    if isinstance(location, Frames):
        return Shape(len(location.names), *(location.size or location.first_size()))
    assert isinstance(location, Video)
    with location.place.local(location.name) as path, VideoReader(path) as file:
        return Shape(_stated_frames(file), file.decoder.height, file.decoder.width)


def _stated_frames(file: VideoReader) -> int:
    """The number of frames according to a video's header, or else the number of its packets."""
    stream, microseconds = file.stream, file.container.duration
    if stream.frames:
        return int(stream.frames)
    rate = stream.average_rate or stream.guessed_rate
    if microseconds and rate:
        return round(microseconds / 1e6 * rate)
    try:
        return sum(1 for packet in file.container.demux(stream) if packet.size)
    except av.FFmpegError as error:
        raise damaged(file.path, str(error)) from error

"""Measures how many pixels a corpus has, from file headers or from its manifest.

No frame is decoded, so this takes seconds even for terabytes of footage.
"""

from __future__ import annotations

import logging
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from fractions import Fraction
from pathlib import Path
from typing import NamedTuple

import av

from pipelines import params
from pipelines.clips import places, readers
from pipelines.clips.corpora import own_footage, pairs, selection
from pipelines.clips.corpora.registry import LAYOUTS
from pipelines.clips.corpora.source_clips import Frames, SourceClip, Video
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


def of_ingested(root: Path, name: str, corpus: params.Corpus) -> CorpusSize:
    """Measure the corpus `name` from the manifests of its stores.

    Raises:
        VSRError: a store is missing or damaged.
    """
    lr_name = (
        params.GIVEN if isinstance(corpus, params.Pairs | params.Unpaired) else params.RENDERED
    )
    return CorpusSize(
        _of_store(Store(root / layout.HR / name)),
        _of_store(Store(root / layout.LR / name / lr_name)),
    )


def of_footage(root: Path, corpus: params.Corpus) -> CorpusSize:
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
            return CorpusSize(_of_clips(hr), _of_clips(lr))
        if isinstance(located, params.Footage) and located.excerpts:
            return CorpusSize(_of_clips(_whole_videos(located, place), located.excerpts))
        hr = LAYOUTS[type(located)](located, place)
        return CorpusSize(_of_clips(hr), _of_clips(readers.list_rendered(corpus, root)))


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


def _of_embedded(corpus: params.Embedded) -> CorpusSize:
    of_clip = corpus.frames * corpus.height * corpus.width
    by_split = {str(split): count * of_clip for split, count in corpus.clips.items()}
    hr = Pixels(Counter(by_split), of_clip)
    if isinstance(corpus, params.Parallax) and corpus.rendered:
        return CorpusSize(hr, hr.divided_by(corpus.rendered.scale**2))
    return CorpusSize(hr)


def _of_store(store: Store) -> Pixels:
    by_split: Counter[str] = Counter()
    largest = 0
    for clip in store.clips.values():
        pixels = clip.frames * clip.attributes.height * clip.attributes.width
        by_split[clip.attributes.split] += pixels
        largest = max(largest, pixels)
    return Pixels(by_split, largest)


def _whole_videos(corpus: params.Footage, place: places.Place) -> list[SourceClip]:
    """List each video of a corpus as one clip, since choosing its excerpts would decode it."""
    clips = own_footage.clips(corpus, place)
    counts = corpus.hold_out or {}
    enough = sum(counts.values()) <= len(clips)
    held_out = own_footage.evenly_held_out([clip.name for clip in clips], counts) if enough else {}
    return [replace(clip, split=held_out.get(clip.name, clip.split)) for clip in clips]


def _of_clips(clips: Sequence[SourceClip], excerpts: params.Excerpts | None = None) -> Pixels:
    """Add up the pixels of source clips, or of the most `excerpts` that they can give."""
    _check_local(clips)
    by_split: Counter[str] = Counter()
    largest = 0
    for split in {clip.split for clip in clips}:
        of_split = [clip for clip in clips if clip.split == split]
        sample = of_split[:: -(-len(of_split) // _SAMPLE)]
        sampled = 0
        for clip in sample:
            count, pixels = clips_of(clip, excerpts)
            sampled += count * pixels
            largest = max(largest, pixels)
        by_split[split] = sampled * len(of_split) // len(sample)
    return Pixels(by_split, largest)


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


def clips_of(whole: SourceClip, excerpts: params.Excerpts | None) -> tuple[int, int]:
    """How many HR clips a source clip gives at most, and the pixels of each."""
    try:
        shape = _shape(whole)
    except VSRError:  # the stage names it, and goes on with the others
        return 0, 0
    count, each = _excerpts_of(shape, excerpts) if excerpts else (1, shape)
    return count, each.frames * each.height * each.width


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

"""Corpora that supply their own LR clips: LR/HR pairs, and footage without ground truth.

Unpaired footage is also stored in place of the HR clips, with the parameter `truth: false`.
"""

from __future__ import annotations

import logging
import math
from dataclasses import dataclass, replace
from pathlib import PurePosixPath
from typing import cast

from pipelines import params
from pipelines.clips import fit, matching, video
from pipelines.clips.corpora import own_footage
from pipelines.clips.corpora.registry import register
from pipelines.clips.corpora.source_clips import (
    Frames,
    SourceClip,
    Video,
    for_each,
    listed,
)
from pipelines.clips.places import Place
from pipelines.clips.side.paths import SidePaths
from pipelines.params.alignment import Aligned
from pipelines.support.errors import VSRError, unknown

log = logging.getLogger(__name__)


@register(params.Pairs, params.Unpaired)
def clips(corpus: params.Pairs | params.Unpaired, place: Place) -> list[SourceClip]:
    """List the HR clips of a corpus of pairs, or the clips of unpaired footage.

    If the corpus sets `frames`, `size` or an offset, the HR clips are cut to the part that their LR
    clips show.

    Raises:
        VSRError: see `own.clips`, and `with_truth` if the clips are cut.
    """
    if isinstance(corpus, params.Unpaired):
        return [
            replace(clip, parameters={**clip.parameters, fit.TRUTH: False})
            for clip in _footage(corpus, place, "")
        ]
    entry = stated(corpus)
    if entry.frames or entry.size or entry.offset or entry.offsets:
        return [pair.hr for pair in _pairs(corpus, place)]
    return _hr_clips(corpus, place)


def with_truth(
    corpus: params.Pairs | params.Unpaired, place: Place
) -> list[tuple[SourceClip, SourceClip | None]]:
    """List the corpus's clips as (LR, HR) pairs; HR is None for unpaired footage.

    Clips are paired by name and frames by order. The stage `given` checks both by their content.

    LR clips have the parameter `crop`, the (height, width) that they are restored to.

    Raises:
        VSRError: see `own.clips`; or the two folders differ in their clips, or pairs in their
            length or shape.
    """
    if isinstance(corpus, params.Unpaired):
        return for_each(
            lambda clip: (_with_crop(clip, _shape(clip).size, corpus.scale), None),
            clips(corpus, place),
        )
    pairs = _pairs(corpus, place)
    sources_by_note: dict[str, list[str]] = {}
    for pair in pairs:
        for source, note in pair.notes:
            sources_by_note.setdefault(note, []).append(source)
    for note, sources in sources_by_note.items():
        log.warning("%s: %s.", listed(sources, 3), note)
    return [(pair.lr, pair.hr) for pair in pairs]


def both_sides(
    corpus: params.Pairs | params.Unpaired, place: Place
) -> tuple[list[SourceClip], list[SourceClip]]:
    """List the corpus's (HR clips, LR clips) without pairing or cutting them, so no video is read.

    Unpaired footage is both.

    Raises:
        VSRError: see `own.clips`.
    """
    if isinstance(corpus, params.Unpaired):
        footage = _footage(corpus, place, "")
        return footage, footage
    return _hr_clips(corpus, place), _lr_clips(corpus, place)


def scale_of(corpus: params.Pairs, place: Place) -> tuple[float, float]:
    """HR size / LR size of the corpus's first pair, as (height, width). Raises like `with_truth`."""
    lr = _pairs(corpus, place)[0].lr
    height, width = lr.region[2:] if lr.region else _shape(lr).size
    restored = cast(fit.Size, lr.parameters["crop"])
    return restored[0] / height, restored[1] / width


def stated(corpus: params.Pairs) -> Aligned:
    """Extract a corpus's settings for aligning its LR clips with its HR clips."""
    return Aligned.model_validate(corpus.model_dump(include=set(Aligned.model_fields)))


@dataclass(frozen=True)
class _Shape:
    """The frame count and frame size of a clip.

    `info` is set for a video.
    """

    count: int
    size: fit.Size
    info: video.VideoInfo | None = None


@dataclass(frozen=True)
class _Pair:
    """An HR and an LR clip, cut to the part that both show.

    `notes` are warnings, each as (source of the clip concerned, text).
    """

    hr: SourceClip
    lr: SourceClip
    notes: list[tuple[str, str]]


def _pairs(corpus: params.Pairs, place: Place) -> list[_Pair]:
    """Pair the corpus's LR and HR clips by name."""
    hr = {clip.name: clip for clip in _hr_clips(corpus, place)}
    lr = {clip.name: clip for clip in _lr_clips(corpus, place)}
    if corpus.lr_name:
        expected = {name: corpus.lr_name.replace("{}", name) for name in hr}
        lr_names = {name: lr_name for name, lr_name in expected.items() if lr_name in lr}
    else:
        lr_names = matching.by_name(lr, hr)
    unmatched = [(corpus.hr, corpus.lr, hr.keys() - lr_names)]
    if not (corpus.listed_in or corpus.exclude):
        unmatched.append((corpus.lr, corpus.hr, lr.keys() - lr_names.values()))
    for has, lacks, names in unmatched:
        if names:
            raise VSRError(
                f"{place / has} has {listed(sorted(names))} and {place / lacks} has not: "
                "every clip needs the same name in both folders."
            )
    entry = stated(corpus)
    for name in entry.offsets or ():
        if name not in hr:
            raise unknown(f"clip in the offsets of {corpus.source}", name, hr)
    return for_each(lambda name: _pair(hr[name], lr[lr_names[name]], entry, place), hr)


def _hr_clips(corpus: params.Pairs, place: Place) -> list[SourceClip]:
    """List the HR clips of a corpus of pairs, except those that it excludes."""
    found = _footage(corpus, place, corpus.hr)
    excluded = set(corpus.exclude or ())
    # It is no error: many copies of REDS have the test clips in a folder of their own.
    if absent := excluded - {clip.name for clip in found}:
        log.warning("%s has no %s to exclude.", place / corpus.hr, listed(sorted(absent)))
    return [clip for clip in found if clip.name not in excluded]


def _lr_clips(corpus: params.Pairs, place: Place) -> list[SourceClip]:
    """List all LR clips of a corpus of pairs."""
    # These keys name HR clips, whose LR clips may have other names.
    of_lr = corpus.model_copy(update={"splits": {}, "listed_in": None})
    return _footage(of_lr, place, corpus.lr)


def _footage(corpus: params.Pairs | params.Unpaired, place: Place, folder: str) -> list[SourceClip]:
    """List the clips in a folder of the corpus: its videos if any, else frame folders or images."""
    side_paths = SidePaths(place, corpus.side)
    place = place / folder if folder else place
    has_videos = any(
        PurePosixPath(file).suffix.lower() in video.READABLE for file in place.entries().files
    )
    if isinstance(corpus, params.Pairs):
        split, splits, entry = corpus.split, corpus.splits, stated(corpus)
        excluded = corpus.exclude or []
        # Folders of the same name, such as `GT/walk` and `LQ/walk`, hold the frames of one clip.
        one_clip = PurePosixPath(corpus.hr).name == PurePosixPath(corpus.lr).name
    else:
        split, splits, entry, one_clip = None, {}, Aligned(), True
        excluded = []
    footage = params.Footage(
        kind="videos" if has_videos and not corpus.images else "frames",
        source=str(place),
        split=split or "test",
        splits=splits,
        fps=corpus.fps,
        images=corpus.images,
        listed_in=corpus.listed_in,
    )
    source_clips = []
    found = own_footage.clips(
        footage, place, flat_is_clip=one_clip, side_paths=side_paths, dispensable=excluded
    )
    for clip in found:
        if isinstance(clip.location, Video):
            clip = replace(
                clip, location=replace(clip.location, matrix=entry.matrix, levels=entry.range)
            )
        source_clips.append(replace(clip, source=str(PurePosixPath(folder, clip.source))))
    return source_clips


def _with_crop(clip: SourceClip, size: fit.Size, scale: int = 1) -> SourceClip:
    return replace(clip, parameters={**clip.parameters, "crop": [scale * side for side in size]})


def _shape(clip: SourceClip) -> _Shape:
    if isinstance(clip.location, Frames):
        return _Shape(len(clip.location.names), clip.location.first_size())
    assert isinstance(clip.location, Video)
    with clip.location.place.local(clip.location.name) as path:
        info = video.probe(path)
    return _Shape(info.frames, (info.height, info.width), info)


def _pair(hr: SourceClip, lr: SourceClip, entry: Aligned, place: Place) -> _Pair:
    """Cut an HR and an LR clip to the frames and pixels that both show.

    The LR clip gets the name and split of the HR clip.
    """
    large, small = _shape(hr), _shape(lr)
    late, down, right = entry.offset_of(hr.name)
    if large.count != small.count and not (entry.frames or late):
        raise VSRError(
            f"{place / lr.source} has {small.count} frames and {place / hr.source} has "
            f"{large.count}: give both the same frames, "
            "or add `frames: first` or `frames: middle` to the corpus."
        )
    notes = _notes(hr, lr, large, small, entry)
    time = matching.overlap(small.count, large.count, entry.frames == "middle", late)
    if entry.size in ("centre", "top_left") or down or right:
        scale = _scale(hr, large.size, small.size, entry, place)
        top, hr_top, height = _whole_pixels(
            small.size[0], large.size[0], scale, entry.size == "centre", down
        )
        left, hr_left, width = _whole_pixels(
            small.size[1], large.size[1], scale, entry.size == "centre", right
        )
        if not fit.fits(large.size, small.size, scale):
            notes.append((lr.source, f"its scale is taken to be {scale}, by its size"))
        covered = scale * height, scale * width
        lr = replace(lr, region=(top, left, height, width))
        hr = replace(hr, region=(hr_top, hr_left, *covered))
    else:
        covered = _covered_size(hr, lr, large.size, small.size, place)
    if min(time.length, *covered) < 1:
        raise VSRError(
            f"{place / lr.source} has nothing in common with {hr.source}: "
            "reduce the offset of the corpus."
        )
    lr = _with_crop(replace(lr, name=hr.name, split=hr.split), covered)
    return _Pair(_cut(hr, time.truth, time.length), _cut(lr, time.ours, time.length), notes)


def _notes(
    hr: SourceClip, lr: SourceClip, large: _Shape, small: _Shape, entry: Aligned
) -> list[tuple[str, str]]:
    """Collect the warnings about how a pair's videos are read.

    Each is (source of the clip concerned, text).
    """
    notes: list[tuple[str, str]] = []
    for clip, info in ((hr, large.info), (lr, small.info)):
        notes += [
            (clip.source, note) for note in (matching.colour_notes(info, entry) if info else ())
        ]
    # `ingest` reports the notes on the HR video.
    lr_notes = video.notes_of(small.info) if small.info else []
    return notes + [(lr.source, note) for note in lr_notes]


def _cut(clip: SourceClip, first: int, count: int) -> SourceClip:
    """Restrict a clip to `count` frames, starting at the index `first`."""
    if isinstance(clip.location, Frames):
        return replace(
            clip, location=replace(clip.location, names=clip.location.names[first : first + count])
        )
    assert isinstance(clip.location, Video)
    return replace(clip, location=replace(clip.location, kept=range(first, first + count)))


def _scale(hr: SourceClip, large: fit.Size, small: fit.Size, entry: Aligned, place: Place) -> int:
    """The integer scale between the HR size `large` and the LR size `small`, for cropping a pair.

    If the entry's `size` is `centre` or `top_left`, it is the integer nearest to the ratio of the
    sizes. Otherwise the sizes must fit an integer scale, or VSRError is raised.
    """
    ratio = math.sqrt(math.prod(large) / math.prod(small))
    nearest = min(
        max(1, math.floor(ratio)), math.ceil(ratio), key=lambda whole: abs(math.log(whole / ratio))
    )
    scale = nearest if entry.size in ("centre", "top_left") else fit.whole_scale(large, small)
    if not scale:
        raise VSRError(
            f"{place / hr.source} is {large[1]}x{large[0]}, no multiple of its LR clip of "
            f"{small[1]}x{small[0]}: "
            "crop both to the same view, or add `size: top_left` or `size: centre` to the corpus."
        )
    return scale


def _whole_pixels(
    small: int, large: int, scale: int, centred: bool, offset: int
) -> tuple[int, int, int]:
    """Find the overlap of an LR and an HR frame along one axis, in whole LR pixels.

    `small` and `large` are the LR and the HR length, and `offset` is in HR pixels. The result is
    (first LR pixel, first HR pixel, number of LR pixels).
    """
    shared = matching.overlap(scale * small, large, centred, offset)
    first = -(-shared.ours // scale)
    return (
        first,
        shared.truth + scale * first - shared.ours,
        (shared.ours + shared.length) // scale - first,
    )


def _covered_size(
    hr: SourceClip, lr: SourceClip, large: fit.Size, small: fit.Size, place: Place
) -> fit.Size:
    """(height, width) of the part of the HR frames that the LR frames show."""
    if scale := fit.whole_scale(large, small):
        return scale * small[0], scale * small[1]
    ratio = large[0] / small[0]
    if ratio < 1 or abs(ratio * small[1] - large[1]) > ratio:
        other_shape = (
            "has another shape: crop both to the same view, "
            "or add `size: top_left` or `size: centre` to the corpus"
        )
        fault = "is larger: swap `hr` and `lr`" if ratio < 1 else other_shape
        raise VSRError(
            f"{place / hr.source} is {large[1]}x{large[0]}, and its LR clip {lr.source} of "
            f"{small[1]}x{small[0]} {fault}."
        )
    return large

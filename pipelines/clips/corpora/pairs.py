"""Corpora that bring their LR clips: pairs of LR and HR clips, and footage without ground truth.

The footage of an unpaired corpus is stored in the place of HR clips, too, with the parameter `truth: false`.
"""

from __future__ import annotations

import logging
import math
from dataclasses import dataclass, replace
from pathlib import PurePosixPath

from pipelines import params
from pipelines.clips import fit, matching, video
from pipelines.clips.corpora import own
from pipelines.clips.corpora.clips import Frames, SourceClip, Video, for_each, frame_numbers, listed
from pipelines.clips.corpora.registry import register
from pipelines.clips.places import Place
from pipelines.params.alignment import Aligned
from pipelines.support.errors import VSRError, unknown

log = logging.getLogger(__name__)


@register(params.Pairs, params.Unpaired)
def clips(corpus: params.Pairs | params.Unpaired, place: Place) -> list[SourceClip]:
    """The HR clips of pairs, or the unpaired footage. If the entry says that its LR clips show only
    a part of the HR clips, they are cut to that part.

    Raises:
        VSRError: as `own.clips`, and then also as `with_truth`.
    """
    if isinstance(corpus, params.Unpaired):
        return [
            replace(clip, parameters={**clip.parameters, fit.TRUTH: False})
            for clip in _footage(corpus, place, "")
        ]
    entry = stated(corpus)
    if entry.frames or entry.size or entry.offset or entry.offsets:
        return [pair.hr for pair in _pairs(corpus, place)[0]]
    return _footage(corpus, place, corpus.hr)


def given(corpus: params.Pairs | params.Unpaired, place: Place) -> list[SourceClip]:
    """The LR clips of `with_truth`."""
    return [lr for lr, _ in with_truth(corpus, place)]


def with_truth(
    corpus: params.Pairs | params.Unpaired, place: Place
) -> list[tuple[SourceClip, SourceClip | None]]:
    """Every LR clip, with its HR clip if there is one. Warnings name every guess, as those of `vsr score` do.

    LR clips have the parameter `crop`, the (height, width) that they are restored to.

    Raises:
        VSRError: as `own.clips`; or the two folders differ in their clips, or pairs in their length or shape.
    """
    if isinstance(corpus, params.Unpaired):
        return for_each(
            lambda clip: (_with_crop(clip, _shape(clip).size, corpus.scale), None),
            clips(corpus, place),
        )
    pairs, notes = _pairs(corpus, place)
    clips_of: dict[str, list[str]] = {note: [] for note in notes}
    for pair in pairs:
        for source, note in pair.notes:
            clips_of.setdefault(note, []).append(source)
    for note, sources in clips_of.items():
        log.warning("%s: %s.", listed(sources, 3) or place, note)
    return [(pair.lr, pair.hr) for pair in pairs]


def stated(corpus: params.Pairs) -> Aligned:
    """What an entry says about how its LR clips match its HR clips."""
    return Aligned.model_validate(corpus.model_dump(include=set(Aligned.model_fields)))


@dataclass(frozen=True)
class _Shape:
    """The number of frames of a clip and their size. `info` describes a video, and `numbers` are
    those in the names of frames."""

    count: int
    size: fit.Size
    info: video.VideoInfo | None = None
    numbers: list[int] | None = None


@dataclass(frozen=True)
class _Pair:
    """The common part of two clips. Each of the `notes` follows the source of the clip that it is about."""

    hr: SourceClip
    lr: SourceClip
    notes: list[tuple[str, str]]


def _pairs(corpus: params.Pairs, place: Place) -> tuple[list[_Pair], list[str]]:
    """All pairs, and notes on how their names were matched."""
    hr = {clip.name: clip for clip in _footage(corpus, place, corpus.hr)}
    lr = {
        clip.name: clip
        for clip in _footage(corpus.model_copy(update={"splits": {}}), place, corpus.lr)
    }
    found = matching.by_name(lr, hr)
    unmatched = (
        (corpus.hr, corpus.lr, hr.keys() - found),
        (corpus.lr, corpus.hr, lr.keys() - found.values()),
    )
    for has, lacks, names in unmatched:
        if names:
            raise VSRError(
                f"{place / has} has {listed(sorted(names))} and {place / lacks} has not: every clip needs the same name in both folders."
            )
    entry = stated(corpus)
    for name in entry.offsets or ():
        if name not in hr:
            raise unknown(f"clip in the offsets of {corpus.source}", name, hr)
    return for_each(
        lambda name: _pair(hr[name], lr[found[name]], entry, place), hr
    ), matching.name_notes(found)


def _footage(corpus: params.Pairs | params.Unpaired, place: Place, folder: str) -> list[SourceClip]:
    """The videos, or else the folders of frames or the images, in a folder of the corpus."""
    place = place / folder if folder else place
    videos = any(
        PurePosixPath(file).suffix.lower() in video.READABLE for file in place.entries().files
    )
    if isinstance(corpus, params.Pairs):
        split, splits, entry = corpus.split, corpus.splits, stated(corpus)
        one_clip = (
            PurePosixPath(corpus.hr).name == PurePosixPath(corpus.lr).name
        )  # as `GT/walk` and `LQ/walk`
    else:
        split, splits, entry, one_clip = None, {}, Aligned(), True
    footage = params.Footage(
        kind="videos" if videos else "frames",
        source=str(place),
        split=split or "test",
        splits=splits,
        fps=corpus.fps,
    )
    found = []
    for clip in own.clips(footage, place, flat_is_clip=one_clip):
        if isinstance(clip.location, Video):
            clip = replace(
                clip, location=replace(clip.location, matrix=entry.matrix, levels=entry.range)
            )
        found.append(replace(clip, source=str(PurePosixPath(folder, clip.source))))
    return found


def _with_crop(clip: SourceClip, size: fit.Size, scale: int = 1) -> SourceClip:
    return replace(clip, parameters={**clip.parameters, "crop": [scale * side for side in size]})


def _shape(clip: SourceClip) -> _Shape:
    if isinstance(clip.location, Frames):
        return _Shape(
            len(clip.location.names),
            clip.location.first_size(),
            numbers=frame_numbers(clip.location.names),
        )
    assert isinstance(clip.location, Video)
    with clip.location.place.local(clip.location.name) as path:
        info = video.probe(path)
    return _Shape(info.frames, (info.height, info.width), info)


def _pair(hr: SourceClip, lr: SourceClip, entry: Aligned, place: Place) -> _Pair:
    """Cut two clips to the frames and pixels that both show. The LR clip gets the name and split of the HR clip."""
    large, small = _shape(hr), _shape(lr)
    late, down, right = entry.offset_of(hr.name)
    if large.count != small.count and not (entry.frames or late):
        raise VSRError(
            f"{place / lr.source} has {small.count} frames and {place / hr.source} has {large.count}: give both the same frames, "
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
        covered = _covered(hr, lr, large.size, small.size, place)
    if min(time.length, *covered) < 1:
        raise VSRError(
            f"{place / lr.source} has nothing in common with {hr.source}: reduce the offset of the corpus."
        )
    lr = _with_crop(replace(lr, name=hr.name, split=hr.split), covered)
    return _Pair(_cut(hr, time.truth, time.length), _cut(lr, time.ours, time.length), notes)


def _notes(
    hr: SourceClip, lr: SourceClip, large: _Shape, small: _Shape, entry: Aligned
) -> list[tuple[str, str]]:
    """What is guessed about a pair, see `_Pair`."""
    notes: list[tuple[str, str]] = []
    for clip, info in ((hr, large.info), (lr, small.info)):
        notes += [
            (clip.source, note) for note in (matching.colour_notes(info, entry) if info else ())
        ]
    of_lr = (
        video.notes_of(small.info) if small.info else []
    )  # `ingest` reports those of the HR clip
    if small.info and large.info:
        of_lr += matching.rate_notes(small.info.fps, large.info.fps)
    explained = entry.frames or entry.offset_of(hr.name)[0] or small.count == 1
    if small.numbers and large.numbers and small.numbers != large.numbers and not explained:
        of_lr.append(
            f"{matching.numbers_text('LR', small.numbers, large.numbers)}: they are paired in order"
        )
    return notes + [(lr.source, note) for note in of_lr]


def _cut(clip: SourceClip, first: int, count: int) -> SourceClip:
    """`count` frames of a clip, from the index `first` on."""
    if isinstance(clip.location, Frames):
        return replace(
            clip, location=replace(clip.location, names=clip.location.names[first : first + count])
        )
    assert isinstance(clip.location, Video)
    return replace(clip, location=replace(clip.location, kept=range(first, first + count)))


def _scale(hr: SourceClip, large: fit.Size, small: fit.Size, entry: Aligned, place: Place) -> int:
    """The whole scale of a pair that is to be cropped. With `size`, it is the one nearest to the sizes."""
    ratio = math.sqrt(math.prod(large) / math.prod(small))
    nearest = min(
        max(1, math.floor(ratio)), math.ceil(ratio), key=lambda whole: abs(math.log(whole / ratio))
    )
    scale = nearest if entry.size in ("centre", "top_left") else fit.whole_scale(large, small)
    if not scale:
        raise VSRError(
            f"{place / hr.source} is {large[1]}x{large[0]}, no multiple of its LR clip of {small[1]}x{small[0]}: "
            "crop both to the same view, or add `size: top_left` or `size: centre` to the corpus."
        )
    return scale


def _whole_pixels(
    small: int, large: int, scale: int, centred: bool, offset: int
) -> tuple[int, int, int]:
    """Along one axis: the first LR pixel and the first HR pixel that both clips show, and the
    number of LR pixels from there. `offset` is in HR pixels."""
    shared = matching.overlap(scale * small, large, centred, offset)
    first = -(-shared.ours // scale)
    return (
        first,
        shared.truth + scale * first - shared.ours,
        (shared.ours + shared.length) // scale - first,
    )


def _covered(
    hr: SourceClip, lr: SourceClip, large: fit.Size, small: fit.Size, place: Place
) -> fit.Size:
    """(height, width) of the part of the HR frames that the LR frames show."""
    if scale := fit.whole_scale(large, small):
        return scale * small[0], scale * small[1]
    ratio = large[0] / small[0]
    if ratio < 1 or abs(ratio * small[1] - large[1]) > ratio:
        other_shape = "has another shape: crop both to the same view, or add `size: top_left` or `size: centre` to the corpus"
        fault = "is larger: swap `hr` and `lr`" if ratio < 1 else other_shape
        raise VSRError(
            f"{place / hr.source} is {large[1]}x{large[0]}, and its LR clip {lr.source} of {small[1]}x{small[0]} {fault}."
        )
    return large

"""Corpora that bring their LR clips: pairs of LR and HR clips, and footage without ground truth.

The footage of an unpaired corpus is stored in the place of HR clips, too, with the parameter `truth: false`.
"""

from __future__ import annotations

from dataclasses import replace
from pathlib import PurePosixPath

from pipelines import params
from pipelines.clips import fit, video
from pipelines.clips.corpora import own
from pipelines.clips.corpora.clips import Frames, SourceClip, Video, listed
from pipelines.clips.corpora.registry import register
from pipelines.clips.places import Place
from pipelines.support.errors import VSRError


@register(params.Pairs, params.Unpaired)
def clips(corpus: params.Pairs | params.Unpaired, place: Place) -> list[SourceClip]:
    """The HR clips of pairs, or the unpaired footage.

    Raises:
        VSRError: as `own.clips`.
    """
    if isinstance(corpus, params.Unpaired):
        return [replace(clip, parameters={**clip.parameters, fit.TRUTH: False}) for clip in _footage(corpus, place, "")]
    return _footage(corpus, place, corpus.hr)


def given(corpus: params.Pairs | params.Unpaired, place: Place) -> list[SourceClip]:
    """The LR clips, each with `crop`, the (height, width) that it is restored to.

    Raises:
        VSRError: as `own.clips`; or the two folders differ in their clips, or a pair in its length or shape.
    """
    whole = {clip.name: clip for clip in clips(corpus, place)}
    if isinstance(corpus, params.Unpaired):
        return [_with_crop(clip, [corpus.scale * side for side in _shape(clip)[1]]) for clip in whole.values()]
    small = {clip.name: clip for clip in _footage(corpus, place, corpus.lr)}
    for has, lacks, names in ((corpus.hr, corpus.lr, whole.keys() - small), (corpus.lr, corpus.hr, small.keys() - whole)):
        if names:
            raise VSRError(
                f"{place / has} has {listed(sorted(names))} and {place / lacks} has not: every clip needs the same name in both folders."
            )
    return [_with_crop(clip, list(_covered(whole[name], clip, place))) for name, clip in small.items()]


def _footage(corpus: params.Pairs | params.Unpaired, place: Place, folder: str) -> list[SourceClip]:
    """The videos or else the folders of frames in a folder of the corpus."""
    place = place / folder if folder else place
    videos = any(PurePosixPath(file).suffix.lower() in video.READABLE for file in place.entries().files)
    split, splits = (corpus.split, corpus.splits) if isinstance(corpus, params.Pairs) else (None, {})
    footage = params.Footage(
        kind="videos" if videos else "frames", source=str(place), split=split or "test", splits=splits, fps=corpus.fps
    )
    return [replace(clip, source=str(PurePosixPath(folder, clip.source))) for clip in own.clips(footage, place)]


def _with_crop(clip: SourceClip, crop: list[int]) -> SourceClip:
    return replace(clip, parameters={**clip.parameters, "crop": crop})


def _shape(clip: SourceClip) -> tuple[int, fit.Size]:
    """The number of frames and their size."""
    if isinstance(clip.location, Frames):
        return len(clip.location.names), clip.location.first_size()
    assert isinstance(clip.location, Video)
    with clip.location.place.local(clip.location.name) as path:
        info = video.probe(path)
    return info.frames, (info.height, info.width)


def _covered(hr: SourceClip, lr: SourceClip, place: Place) -> fit.Size:
    """(height, width) of the part of the HR frames that the LR frames show."""
    (frames, large), (count, small) = _shape(hr), _shape(lr)
    if frames != count:
        raise VSRError(f"{place / lr.source} has {count} frames and {place / hr.source} has {frames}: give both the same frames.")
    if scale := fit.whole_scale(large, small):
        return scale * small[0], scale * small[1]
    ratio = large[0] / small[0]
    if ratio < 1 or abs(ratio * small[1] - large[1]) > ratio:
        fault = "is larger: swap `hr` and `lr`" if ratio < 1 else "has another shape: crop both to the same view"
        raise VSRError(
            f"{place / hr.source} is {large[1]}x{large[0]}, and its LR clip {lr.source} of {small[1]}x{small[0]} {fault}."
        )
    return large

"""Refuses an interlaced video that is read whole, since its combing would become ground truth.

Such a video is not deinterlaced either: half of its lines would then be interpolated, and a test
set with fields, as Vid4's `calendar` has, would no longer give its published figures. For that
reason folders of frames, in which test sets are published, are not examined at all.
"""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from pipelines import params
from pipelines.clips import video
from pipelines.clips.corpora.source_clips import SourceClip, Video, for_each
from pipelines.clips.video.fields import Fields
from pipelines.support.errors import VSRError


def check_video(path: Path, info: video.VideoInfo, otherwise: str) -> None:
    """Check that a video shows no fields.

    Raises:
        VSRError: it does. The advice ends with `otherwise`.
    """
    if fields := video.fields_of(path, info):
        raise _refusal(str(path), fields, otherwise)


def check_corpus(corpus: params.Corpus, clips: Sequence[SourceClip]) -> None:
    """Check that none of these clips `is_combed`.

    Raises:
        VSRError: some are, or cannot be read. The message names them all.
    """

    def check(clip: SourceClip) -> None:
        if fields := _fields_of(corpus, clip):
            source = f"{corpus.source}/{clip.source}"
            raise _refusal(source, fields, "add `keep_fields: true` to the corpus")

    for_each(check, clips)


def is_combed(corpus: params.Corpus, clip: SourceClip) -> bool:
    """Whether a clip is a whole video with fields, and its corpus does not ask to keep them."""
    return _fields_of(corpus, clip) is not None


def _fields_of(corpus: params.Corpus, clip: SourceClip) -> Fields | None:
    if not isinstance(corpus, params.Footage | params.Pairs | params.Unpaired):
        return None
    has_excerpts = isinstance(corpus, params.Footage) and corpus.excerpts is not None
    if corpus.keep_fields or has_excerpts or not isinstance(clip.location, Video):
        return None
    with clip.location.place.local(clip.location.name) as path:
        return video.fields_of(path, video.probe(path), clip.location.kept)


def _refusal(source: str, fields: Fields, otherwise: str) -> VSRError:
    filters = "fieldmatch,decimate" if fields.telecine else f"bwdif=send_frame:{fields.order}"
    command = video.conversion(Path(source), filters, "progressive")
    return VSRError(
        f"{source} is {fields}, so its combing would be taken for detail: deinterlace it, e.g. "
        f"with `{command}`, or {otherwise}."
    )

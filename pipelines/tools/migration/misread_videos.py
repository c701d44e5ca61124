"""Recognises the videos that releases up to 0.10 decoded to other frames, or did not read at all."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

from pipelines import params
from pipelines.clips import readers, video
from pipelines.clips.corpora.source_clips import SourceClip, Video
from pipelines.clips.store import MANIFEST, Store
from pipelines.clips.video import decoding, display
from pipelines.clips.video.colour_tags import USUAL_MATRICES
from pipelines.clips.video.frames import subsampling
from pipelines.clips.video.reader import VideoReader
from pipelines.support.errors import VSRError


def has_other_videos(corpus: params.Corpus, kind: str, root: Path) -> bool:
    """Whether the stage `kind` reads a file that was passed over, or another track of one."""
    paths = map(_path, _videos(corpus, kind, root))
    return any(path.suffix.lower() in video.UNCOMMON or _has_other_track(path) for path in paths)


def has_other_colours(store: Path, corpus: params.Corpus, kind: str, root: Path) -> bool:
    """Whether a clip that the stage `kind` has put into a `store` gets other colours today."""
    if not (store / MANIFEST).is_file():
        return False
    stored = {clip.attributes.source for clip in Store(store).clips.values()}
    paths = [_path(clip) for clip in _videos(corpus, kind, root) if clip.source in stored]
    return any(_has_other_colours(path, corpus) for path in paths)


def reasons(clips: Iterable[SourceClip], corpus: params.Corpus) -> dict[str, str]:
    """Say what was wrong with each misread video among the local `clips` of a corpus, by its name."""
    found = {}
    for clip in clips:
        if not isinstance(clip.location, Video):
            continue
        if _has_other_track(_path(clip)):
            found[clip.name] = "not from the main video track"
        elif _has_other_colours(_path(clip), corpus):
            found[clip.name] = "wrong colours"
    return found


def _has_other_track(path: Path) -> bool:
    with suppress(VSRError), VideoReader(path) as file:
        return file.stream.index != file.tracks[0].index
    return False


def _has_other_colours(path: Path, corpus: params.Corpus) -> bool:
    is_tone_mapped = isinstance(corpus, params.Footage) and corpus.excerpts is not None
    with suppress(VSRError):
        info = video.probe(path, first_only=True)
        return _chroma_was_misread(info) or (is_tone_mapped and display.is_hdr(info))
    return False


def _chroma_was_misread(info: video.VideoInfo) -> bool:
    """Whether a video has a rare matrix, or chroma samples elsewhere than is usual for its codec."""
    if info.rgb or info.grey:
        return False
    if info.matrix and info.matrix not in USUAL_MATRICES.values():
        return True
    assumed, tagged = decoding.usual_siting(info.codec), decoding.siting_of(info)
    down, across = subsampling(info.pixels)
    moves_across = assumed.endswith("left") != tagged.endswith("left")
    moves_down = tagged.startswith(("top", "bottom"))
    return (across > 1 and moves_across) or (down > 1 and moves_down)


def _videos(corpus: params.Corpus, kind: str, root: Path) -> list[SourceClip]:
    """The video files that the stage `kind` reads of a local corpus."""
    if not isinstance(corpus, params.Footage | params.Pairs | params.Unpaired):
        return []
    if "://" in corpus.source or corpus.kind in ("frames", "gbuffers"):
        return []
    if kind == "given":
        clips = [lr for lr, _ in readers.list_given_with_truth(corpus, root)]
    else:
        clips = readers.list_clips(corpus, root)
    return [clip for clip in clips if isinstance(clip.location, Video)]


def _path(clip: SourceClip) -> Path:
    assert isinstance(clip.location, Video)
    with clip.location.place.local(clip.location.name) as path:  # it is in a local folder
        return path

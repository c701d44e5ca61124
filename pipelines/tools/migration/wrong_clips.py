"""Recognises the clips that an earlier release misread, or stored although they are refused today.

Only footage and stores on this machine are judged.
"""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

import numpy as np

from pipelines import params
from pipelines.clips import combing, readers, video
from pipelines.clips.corpora.source_clips import Frames, SourceClip, Video
from pipelines.clips.store import MANIFEST, Store
from pipelines.clips.video import decoding, display
from pipelines.clips.video.colour_tags import USUAL_MATRICES
from pipelines.clips.video.frames import subsampling
from pipelines.clips.video.reader import VideoReader
from pipelines.evaluation import misalignment
from pipelines.graph.kinds.ingest import HR
from pipelines.priors import motion_vectors
from pipelines.support.disk import digests
from pipelines.support.errors import VSRError
from pipelines.tools.migration.stored import Stored


def has_misaligned_pairs(stored: Stored) -> bool:
    """Whether supplied LR clips are refused today; up to 0.10 they got a warning."""
    corpus = stored.corpus
    if stored.stage.kind != "given" or not isinstance(corpus, params.Pairs):
        return False
    store = None if corpus.trust_alignment else _store(stored)
    return store is not None and bool(misalignment.notes([*store.clips.values()], "LR frames"))


def has_other_videos(stored: Stored) -> bool:
    """Whether the stage now reads a file that was passed over, or another track of one."""
    paths = map(_path, _videos(stored))
    return any(path.suffix.lower() in video.UNCOMMON or _has_other_track(path) for path in paths)


def has_other_colours(stored: Stored) -> bool:
    """Whether a stored video gets other colours today."""
    corpus, store = stored.corpus, _store(stored)
    if corpus is None or store is None:
        return False
    sources = {clip.attributes.source for clip in store.clips.values()}
    paths = [_path(clip) for clip in _videos(stored) if clip.source in sources]
    return any(_has_other_colours(path, corpus) for path in paths)


def has_combing_or_wrong_motion(stored: Stored) -> bool:
    """Whether a store has interlaced videos, or motion vectors that do not fit their frames.

    Up to 0.10, these got at most a warning.
    """
    corpus, root = stored.corpus, stored.root
    if not isinstance(corpus, params.Footage | params.Pairs | params.Unpaired | params.Rdg):
        return False
    if stored.stage.kind != "ingest" or corpus.kind == "frames" or "://" in corpus.source:
        return False
    store = _store(stored)
    if store is None or (isinstance(corpus, params.Footage) and corpus.excerpts):
        return False
    clips = readers.list_clips(corpus, root)
    if motion_vectors.refusal_of(corpus, clips, readers.list_rendered(corpus, root)):
        return True
    return any(combing.is_combed(corpus, clip) for clip in clips if clip.name in store.clips)


def has_other_rate_or_primaries(stored: Stored) -> bool:
    """Whether a stored clip has another frame rate or other colours than its files give today.

    Up to 0.9, the count of frames in a name such as `Kimono_1920x1080_100.yuv` was taken for the
    rate. Up to 0.5, EXR frames kept primaries other than those of Rec. 709.
    """
    corpus, store = _local_corpus(stored), _store(stored)
    if corpus is None or store is None:
        return False
    suffixes = {file.suffix.lower() for file in digests.files_below(stored.root / corpus.source)}
    if suffixes.isdisjoint([".yuv", ".exr"]):
        return False
    for clip in _clips(stored, corpus):
        files = clip.location
        is_raw = isinstance(files, Video) and files.name.lower().endswith(".yuv")
        is_exr = isinstance(files, Frames) and files.names[0].lower().endswith(".exr")
        if clip.name not in store.clips or not (is_raw or is_exr):
            continue
        with readers.open_clip(clip) as opened:
            if is_raw and not np.isclose(opened.fps, store.clip(clip.name).attributes.fps):
                return True
            first = next(iter(opened.frames))["rgb"]
        if is_exr and not np.array_equal(first, store.frame(clip.name, 0)):
            return True
    return False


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


def _store(stored: Stored) -> Store | None:
    """The clips that a stage has made of its footage; None if it made none, or they are not here."""
    if stored.corpus is None or stored.stage.kind == "split":
        return None
    is_hr = stored.stage.kind == "ingest"
    folder = stored.root / HR.at(stored.stage.key) if is_hr else stored.output
    return Store(folder) if (folder / MANIFEST).is_file() else None


def _local_corpus(stored: Stored) -> params.Footage | params.Pairs | params.Unpaired | None:
    """The corpus of a stage that reads a user's local files; None for any other stage."""
    corpus = stored.corpus
    if isinstance(corpus, params.Footage | params.Pairs | params.Unpaired):
        return None if "://" in corpus.source else corpus
    return None


def _clips(stored: Stored, corpus: params.Corpus) -> list[SourceClip]:
    if stored.stage.kind == "given":
        return [lr for lr, _ in readers.list_given_with_truth(corpus, stored.root)]
    return readers.list_clips(corpus, stored.root)


def _videos(stored: Stored) -> list[SourceClip]:
    """The local video files that a stage reads."""
    corpus = _local_corpus(stored)
    if corpus is None or corpus.kind in ("frames", "gbuffers"):
        return []
    return [clip for clip in _clips(stored, corpus) if isinstance(clip.location, Video)]


def _path(clip: SourceClip) -> Path:
    assert isinstance(clip.location, Video)
    with clip.location.place.local(clip.location.name) as path:  # it is in a local folder
        return path

"""Reads source clips for a clip store."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from pipelines.clips.corpora.source_clips import Frames, LrRender, OwnFiles, SourceClip, Video
from pipelines.clips.frame_batches import batches
from pipelines.clips.readers import open_clip
from pipelines.clips.side import columns
from pipelines.clips.store import ClipAttributes, Frame


class Ingest:
    """A worker that reads one clip per call.

    It yields lists of frames (`rgb`, any side information, and the G-buffer of a rendered clip),
    then the clip's attributes. It raises VSRError if a file is missing or damaged.
    """

    def __call__(self, clip: SourceClip) -> Iterator[list[Frame] | ClipAttributes]:
        height = width = 0
        with open_clip(clip) as opened:
            frames = opened.frames
            for files in clip.side:
                frames = columns.with_side(frames, files.side, columns.read(files), str(files))
            for batch in batches(frames):
                height, width = batch[0]["rgb"].shape[:2]
                yield batch
        yield ClipAttributes(clip.split, opened.fps, height, width, clip.source, opened.parameters)


def lengths(clips: Sequence[SourceClip]) -> dict[str, int] | None:
    """The frame count of each clip by name; None if any must be read to know it, as a video must."""
    counts = {}
    for clip in clips:
        match clip.location:
            case Video(kept=range() as kept):
                counts[clip.name] = len(kept)
            case Video() | OwnFiles():
                return None
            case Frames(names=names):
                counts[clip.name] = len(names)
            case LrRender(corpus=corpus):
                counts[clip.name] = corpus.frames
            case corpus:
                counts[clip.name] = corpus.frames
    return counts

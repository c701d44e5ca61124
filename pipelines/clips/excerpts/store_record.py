"""What a store of excerpts records about their choice, so that a report needs no footage."""

from __future__ import annotations

import base64
import io
from collections.abc import Sequence

from PIL import Image
from pydantic import BaseModel

from pipelines.clips.corpora.source_clips import SourceClip
from pipelines.clips.excerpts import reading, record
from pipelines.clips.excerpts.record import Chosen, Excerpt, Reason
from pipelines.clips.store import Store
from pipelines.params import Excerpts

KEY = "excerpts"
"""The key of `Store.about` under which a store has its `Summary`."""

STILL_HEIGHT = 108
_EXAMPLES = 3
"""The most examples of each reason, each from another video."""
_MAX_UNUSED = 100


class Example(BaseModel):
    """A dropped frame: why, its file, its time there, and a small JPEG of it in Base64."""

    reason: Reason
    file: str
    seconds: float
    jpeg: str


class Summary(BaseModel):
    """How the excerpts of a corpus were chosen.

    Attributes:
        videos, frames: how many were looked at.
        dropped: the number of dropped frames by reason.
        examples: a sample of those frames.
        unused: why a file gives no excerpt, for the first `_MAX_UNUSED` such files.
        risks: how the splits fall short of `hold_out`; see `splits.risks`.
    """

    videos: int
    frames: int
    dropped: dict[Reason, int]
    examples: list[Example]
    unused: dict[str, str]
    risks: list[str]


def make(wholes: Sequence[SourceClip], videos: Sequence[Chosen], risks: list[str]) -> Summary:
    """Summarise what was chosen of the `videos`, and read the examples from their files, `wholes`.

    Raises:
        VSRError: a file is missing or has changed.
    """
    by_name = {clip.name: clip for clip in wholes}
    reader, one_frame = reading.ExcerptReader(), Excerpts(frames=2, per_video=1)
    examples = []
    dropped = record.dropped_frames(videos)
    for reason in dropped:
        if reason == "damaged":
            continue
        affected = [video for video in videos if reason in video.dropped]
        affected.sort(key=lambda video: -video.dropped[reason].frames)
        for video in affected[:_EXAMPLES]:
            start = Excerpt(**video.dropped[reason].example.model_dump())
            clip = reading.source_clip(by_name[video.name], start, one_frame, "train")
            frame, seconds = reader.still(clip, STILL_HEIGHT)
            jpeg = io.BytesIO()
            Image.fromarray(frame).save(jpeg, "JPEG", quality=80)
            text = base64.b64encode(jpeg.getvalue()).decode()
            examples.append(Example(reason=reason, file=video.file, seconds=seconds, jpeg=text))
    unused = [video for video in videos if not video.excerpts][:_MAX_UNUSED]
    return Summary(
        videos=len(videos),
        frames=sum(video.frames for video in videos),
        dropped=dropped,
        examples=examples,
        unused={video.file: video.why_none() for video in unused},
        risks=risks,
    )


def of_store(store: Store) -> Summary | None:
    """The summary of an HR store; None if its clips are no excerpts."""
    return Summary.model_validate(store.about[KEY]) if KEY in store.about else None

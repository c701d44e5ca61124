"""Describes what was chosen and dropped of each video, as `splits/<corpus>.json` records it."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Sequence
from typing import Literal

from pydantic import BaseModel

from pipelines.clips.excerpts.bars import Picture
from pipelines.clips.video.fields import CYCLE, Fields
from pipelines.params.base import optional
from pipelines.support.console.notes import counted

Reason = Literal[
    "transition", "doubtful", "flat", "frozen", "copy", "uneven", "repeated", "soft", "noisy",
    "blocky", "small", "short", "damaged",
]  # fmt: skip

REASONS: dict[Reason, str] = {
    "transition": "fade or dissolve",
    "doubtful": "may be a dissolve",
    "flat": "flat, or a title",
    "frozen": "frozen",
    "copy": "copy of the frame before",
    "uneven": "unevenly spaced",
    "repeated": "repeated",
    "soft": "soft",
    "noisy": "noisy",
    "blocky": "blocky",
    "small": "too small",
    "short": "shot too short",
    "damaged": "damaged",
}
"""Why frames are dropped, in words."""


class Position(BaseModel):
    """A frame of a video: its number from 0, and its stamp if it has one (see `video.seeking`)."""

    frame: int
    stamp: int | None = None


class Treatment(BaseModel):
    """What is done to the frames of one excerpt. Records up to 0.10 have none.

    Attributes:
        picks: which frames it has, counted from its first; None if it leaves no copy out.
        picture: the part of the frames between their bars; None if they have none.
        side: its shorter side, in pixels.
        too_large_for: the measure for which that is less than `height` allows, if it is.
        measures: the worst of its `quality.MEASURES` at that size.
    """

    picks: list[int] | None = None
    picture: Picture | None = None
    side: int
    too_large_for: str | None = None
    measures: dict[str, float]


class Excerpt(Position):
    """An excerpt's first frame, how its shot is interlaced, and its `treatment`."""

    interlacing: Fields | None = None
    treatment: Treatment | None = None


class Dropped(BaseModel):
    """How many `frames` of a video were dropped for one reason, and an `example` of them."""

    frames: int
    example: Position


class Chosen(BaseModel):
    """The excerpts of one video.

    Attributes:
        name, file: the video's name as a clip, and its path in the corpus.
        frames: the number of its frames.
        excerpts: its excerpts, in order.
        inherited: the first frames of those that an earlier release chose. They come before
            all others as long as they are sound, so that a workspace keeps its trainings.
        dropped: the frames that no excerpt may have. Repetitions are looked for only where an
            excerpt would have been, so `repeated` counts only those frames.
        fault: why the file, or a part of it, cannot be read.
    """

    name: str
    file: str
    frames: int = 0
    excerpts: list[Excerpt] = []
    inherited: list[int] | None = optional()
    dropped: dict[Reason, Dropped] = {}
    fault: str | None = None

    def why_none(self) -> str:
        """Say why the video gives no excerpt, as the end of a sentence."""
        if self.fault and self.dropped.keys() <= {"damaged"}:
            return self.fault.rstrip(".")
        return f"of its {counted(self.frames, 'frame')}, it loses {describe_dropped([self])}"


def span(frames: int, telecine: bool) -> int:
    """The frames of a video that an excerpt of `frames` frames takes. Telecine has five for four."""
    return CYCLE * math.ceil(frames / (CYCLE - 1)) if telecine else frames


def dropped_frames(videos: Sequence[Chosen]) -> dict[Reason, int]:
    """The number of dropped frames by reason, the largest first."""
    counts: Counter[Reason] = Counter()
    for video in videos:
        counts.update({reason: each.frames for reason, each in video.dropped.items()})
    return dict(counts.most_common())


def describe_dropped(videos: Sequence[Chosen]) -> str:
    """List the dropped frames by reason, as in "120 (frozen), 48 (fade or dissolve)"."""
    counts = dropped_frames(videos)
    return ", ".join(f"{frames:,} ({REASONS[reason]})" for reason, frames in counts.items())

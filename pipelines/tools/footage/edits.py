"""Trims and deinterlaces clips. The results are `Footage` too, and no file is written."""

from __future__ import annotations

import bisect
import re
from dataclasses import dataclass, replace
from fractions import Fraction

import numpy as np

from pipelines.clips import video
from pipelines.clips.corpora.source_clips import frame_numbers
from pipelines.clips.media.source import Footage
from pipelines.clips.video import fields
from pipelines.clips.video.images import to_uint8
from pipelines.support.errors import VSRError, unknown

FIELDS = ("auto", "tff", "bff", "telecine")


@dataclass(frozen=True)
class Position:
    """A time or frame in a clip, as given to --from or --to.

    `unit` is "s" for seconds, "f" for a frame number, or empty for a plain number, which means
    seconds in a video and a frame number in a folder of frames.
    """

    value: Fraction
    unit: str


def position(option: str, text: str | None) -> Position | None:
    """Parse a position: `90`, `90.5s`, `1:30`, `0:01:30.5` or `120f`. None stays None.

    Raises:
        VSRError: the text has another form; the message names `option`.
    """
    if text is None:
        return None
    if re.fullmatch(r"\d+f?", text, re.ASCII):
        return Position(Fraction(text.removesuffix("f")), "f" if text.endswith("f") else "")
    if not re.fullmatch(r"(\d+:){0,2}\d+([.,]\d+)?s?", text, re.ASCII):
        raise VSRError(
            f"{option} is {text!r}: give a time such as 90, 12.5 or 1:30, or a frame such as 120f."
        )
    parts = text.removesuffix("s").replace(",", ".").split(":")
    return Position(
        sum(
            (Fraction(part) * 60**power for power, part in enumerate(reversed(parts))), Fraction(0)
        ),
        "s",
    )


def part(
    clip: Footage, start: Position | None, end: Position | None, fps: Fraction | None = None
) -> tuple[Footage, str]:
    """Trim a clip to `start` and `end`; return it and a note that says which frames are kept.

    An `end` in seconds is exclusive, and an `end` that is a frame number is inclusive. A plain
    number is a time in a video and a frame number in a folder. Frames are numbered as their files
    are, or else from 0. `fps` is the frame rate of a folder of frames.

    Raises:
        VSRError: no frame lies in that range.
    """
    if clip.info:
        times = clip.info.times()
    else:
        times = [index / (fps or clip.rate) for index in range(clip.count)]
    numbers = frame_numbers([file.name for file in clip.files]) or list(range(clip.count))

    def index(place: Position, last: bool) -> int:
        if (place.unit or ("s" if clip.info else "f")) == "s":
            # Containers round times to milliseconds.
            return bisect.bisect_left(times, place.value - Fraction(1, 2000))
        return bisect.bisect_left(numbers, place.value + last)

    first_kept = index(start, False) if start else 0
    kept = range(first_kept, index(end, True) if end else clip.count)
    times.append(times[-1] + (clip.info.last if clip.info else 1 / (fps or clip.rate)))
    if not kept:
        raise VSRError(
            f"{clip.path} has frames {numbers[0]} to {numbers[-1]} and ends after "
            f"{float(times[-1]):.6g} s, so --from and --to leave none: give a part within that."
        )
    note = f"frames {numbers[kept.start]} to {numbers[kept[-1]]} of {clip.count} are taken"
    if clip.info is None:
        return replace(clip, count=len(kept), files=clip.files[kept.start : kept.stop]), note
    info = clip.info
    begins, ends = times[kept.start], times[kept.stop]
    note += f", from {float(begins):.6g} s to {float(ends):.6g} s"
    if len(kept) == clip.count:
        return clip, note
    extras = info.extras.without_timecode()
    extras = replace(
        extras, chapters=0, others=(*extras.others, *["list of chapters"] * bool(extras.chapters))
    )
    ticks = info.ticks[kept.start : kept.stop]
    span = (info.origin + begins, info.origin + ends)
    cut = replace(
        info,
        frames=len(kept),
        start=Fraction(0),
        ticks=ticks - ticks[0],
        last=ends - times[kept[-1]],
        span=span,
    )
    return replace(
        clip, count=len(kept), info=replace(cut, repeats=None, extras=extras), whole=info, kept=kept
    ), note


def progressive(clip: Footage, kind: str = "auto") -> tuple[Footage, str]:
    """Deinterlace a clip or undo its telecine; return it and a note that says what was done.

    `kind` is one of `FIELDS`. With "auto", a clip in which no fields are detected is unchanged.

    Raises:
        VSRError: the kind is unknown, the frames are too small, or telecine cannot be undone.
    """
    if kind not in FIELDS:
        raise unknown("--fields", kind, FIELDS)
    info = clip.info
    whole = clip.whole or clip.info
    pattern = None if kind in ("tff", "bff") else _detect_fields(clip)
    if kind == "telecine":
        pattern = fields.Fields(pattern.order if pattern else "auto", telecine=True)
    elif kind != "auto":
        pattern = fields.Fields("tff" if kind == "tff" else "bff")
    if pattern is None:
        return (
            clip,
            "its frames show no fields and stay as they are (if they do, give --fields tff, bff "
            "or telecine)",
        )
    if min(clip.size) < 4:
        raise VSRError(f"{clip.path} is too small to have fields: leave --fields out.")
    if pattern.telecine and (clip.transparent or (info and info.variable)):
        if kind == "telecine":
            raise VSRError(
                f"{clip.path} has transparency or a varying frame rate, so telecine cannot be "
                "undone: leave --fields out."
            )
        pattern = replace(pattern, telecine=False)
    edited = replace(
        clip, fields=pattern, whole=whole, info=info and replace(info, interlaced=False)
    )
    if not pattern.telecine:
        return edited, f"it is {pattern}, and is deinterlaced at its frame rate"
    count = sum(1 for _ in edited.frames())  # the filter decides on the last, incomplete cycle
    edited = replace(edited, count=count)
    if edited.info:
        fps = edited.info.fps * (fields.CYCLE - 1) / fields.CYCLE
        extras = edited.info.extras.without_timecode()
        film = replace(
            edited.info,
            fps=fps,
            frames=count,
            base=1 / fps,
            ticks=np.arange(count),
            last=1 / fps,
            repeats=None,
        )
        edited = replace(edited, fps=fps, info=replace(film, extras=extras))
    return edited, f"it is {pattern}: its {clip.count} frames become the {count} of the film"


def _detect_fields(clip: Footage) -> fields.Fields | None:
    if clip.info:
        return video.fields_of(clip.path, clip.whole or clip.info, clip.kept)
    if not fields.can_be_judged(clip.count, clip.size, tagged=False):
        return None
    return fields.detect(to_uint8(frame[..., 1]) for frame in clip.frames())

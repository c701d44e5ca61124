"""A part of a clip, and a clip made progressive. Both are footage like any other, and nothing is written for them."""

from __future__ import annotations

import bisect
import re
from dataclasses import dataclass, replace
from fractions import Fraction

import numpy as np

from pipelines.clips import video
from pipelines.clips.corpora.clips import frame_numbers
from pipelines.clips.images import to_uint8
from pipelines.clips.media.source import Footage
from pipelines.clips.video import fields
from pipelines.support.errors import VSRError, unknown

FIELDS = ("auto", "tff", "bff", "telecine")


@dataclass(frozen=True)
class Position:
    """A place in a clip. `unit` is "s" for seconds, "f" for the number of a frame, or empty for what suits the clip."""

    value: Fraction
    unit: str


def position(option: str, text: str | None) -> Position | None:
    """Parse `90`, `90.5s`, `1:30`, `0:01:30.5` or `120f`.

    Raises:
        VSRError: the text has another form.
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
    """The frames of a clip from `start` on, up to the time or including the frame `end`, and a sentence that says which they are.

    A plain number is a time in a video and a frame in a folder. Frames are numbered as their files are, or else from 0. `fps` is the rate
    of a folder of frames.

    Raises:
        VSRError: the part has no frame.
    """
    times = (
        clip.info.times()
        if clip.info
        else [index / (fps or clip.rate) for index in range(clip.count)]
    )
    numbers = frame_numbers([file.name for file in clip.files]) or list(range(clip.count))

    def index(place: Position, last: bool) -> int:
        if (place.unit or ("s" if clip.info else "f")) == "s":
            return bisect.bisect_left(
                times, place.value - Fraction(1, 2000)
            )  # containers round times to milliseconds
        return bisect.bisect_left(numbers, place.value + last)

    kept = range(index(start, False) if start else 0, index(end, True) if end else clip.count)
    times.append(times[-1] + (clip.info.last if clip.info else 1 / (fps or clip.rate)))
    if not kept:
        raise VSRError(
            f"{clip.path} has frames {numbers[0]} to {numbers[-1]} and ends after {float(times[-1]):.6g} s, so --from and --to leave "
            "none: give a part within that."
        )
    said = f"frames {numbers[kept.start]} to {numbers[kept[-1]]} of {clip.count} are taken"
    if clip.info is None:
        return replace(clip, count=len(kept), files=clip.files[kept.start : kept.stop]), said
    info, begins, ends = clip.info, times[kept.start], times[kept.stop]
    said += f", from {float(begins):.6g} s to {float(ends):.6g} s"
    if len(kept) == clip.count:
        return clip, said
    extras = info.extras.without_timecode()
    extras = replace(
        extras, chapters=0, others=(*extras.others, *["list of chapters"] * bool(extras.chapters))
    )
    ticks, span = info.ticks[kept.start : kept.stop], (info.origin + begins, info.origin + ends)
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
    ), said


def progressive(clip: Footage, kind: str = "auto") -> tuple[Footage, str]:
    """A clip without fields, and a sentence that says what was done. `kind` is one of `FIELDS`.

    Raises:
        VSRError: the kind is unknown, or telecine cannot be undone.
    """
    if kind not in FIELDS:
        raise unknown("--fields", kind, FIELDS)
    info, whole = clip.info, clip.whole or clip.info
    found = None if kind in ("tff", "bff") else _detected(clip)
    if kind == "telecine":
        found = fields.Fields(found.order if found else "auto", telecine=True)
    elif kind != "auto":
        found = fields.Fields("tff" if kind == "tff" else "bff")
    if found is None:
        return (
            clip,
            "its frames show no fields and stay as they are (if they do, give --fields tff, bff or telecine)",
        )
    if min(clip.size) < 4:
        raise VSRError(f"{clip.path} is too small to have fields: leave --deinterlace out.")
    if found.telecine and (clip.transparent or (info and info.variable)):
        if kind == "telecine":
            raise VSRError(
                f"{clip.path} has transparency or a varying frame rate, so telecine cannot be undone: leave --fields out."
            )
        found = replace(found, telecine=False)
    made = replace(clip, fields=found, whole=whole, info=info and replace(info, interlaced=False))
    if not found.telecine:
        return made, f"it is {found}, and is deinterlaced at its frame rate"
    count = sum(1 for _ in made.frames())  # the filter decides on the last, incomplete cycle
    made = replace(made, count=count)
    if made.info:
        fps, extras = (
            made.info.fps * (fields.CYCLE - 1) / fields.CYCLE,
            made.info.extras.without_timecode(),
        )
        film = replace(
            made.info,
            fps=fps,
            frames=count,
            base=1 / fps,
            ticks=np.arange(count),
            last=1 / fps,
            repeats=None,
        )
        made = replace(made, fps=fps, info=replace(film, extras=extras))
    return made, f"it is {found}: its {clip.count} frames become the {count} of the film"


def _detected(clip: Footage) -> fields.Fields | None:
    if clip.info is None:
        return fields.detect(to_uint8(frame[..., 1]) for frame in clip.frames())
    return fields.detect(
        video.lumas(clip.path, clip.whole or clip.info, clip.kept), clip.info.interlaced
    )

"""Divides a split into clips to train on, clips held out for validation, and unusable clips."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import TypeVar

from pipelines.clips.store import Clip, Store
from pipelines.support.errors import VSRError

T = TypeVar("T")

MOST_HELD_OUT = 8
_NAMED = 20
"""The maximum number of clips that a message lists by name."""


@dataclass(frozen=True)
class ClipSet:
    """The `clips` that training crops are drawn from, and those `held_out` for validation.

    `notes` are for the model card, and name the clips that are not trained on.
    """

    clips: list[Clip]
    held_out: list[Clip]
    notes: list[str]


def clip_set(
    store: Store,
    split: str,
    side: int,
    frames: int,
    setting: str | None = None,
    hold_out: bool = False,
) -> ClipSet:
    """Choose a split's training and held-out clips, omitting any too short or small for a crop.

    Args:
        side, frames: the size of a crop, in pixels and frames.
        setting: where `side` comes from, for messages; by default `crop`.
        hold_out: if the store has no validation split, hold out a quarter of the clips, evenly
            spaced, and at most `MOST_HELD_OUT`.

    Raises:
        VSRError: no clip is left to train on.
    """
    clips = store.split(split)
    faults = {
        clip.name: fault
        for clip in clips
        if (fault := _fault(clip, side, frames, setting or f"`crop` {side}"))
    }
    clips = [clip for clip in clips if clip.name not in faults]
    if not clips:
        raise VSRError(
            f"no {split} clip of {store.path} fits a crop ({listed(faults)}): lower that setting, "
            "or add larger clips."
        )
    notes = [f"left out of the training: {listed(faults)}"] if faults else []
    if not hold_out or any(clip.attributes.split == "validation" for clip in store.clips.values()):
        return ClipSet(clips, [], notes)
    if len(clips) == 1:
        raise VSRError(
            f"`keep: best` and `patience` choose by held-out clips, and {store.path} has one "
            f"usable {split} clip and no validation split: add a clip, or set `keep: last` without "
            "`patience`."
        )
    count = min(MOST_HELD_OUT, max(1, len(clips) // 4))
    held_out = {clip.name: clip for clip in evenly_spaced(clips, count)}
    notes.append(f"held out for validation: {', '.join(held_out)}")
    return ClipSet(
        [clip for clip in clips if clip.name not in held_out], list(held_out.values()), notes
    )


def evenly_spaced(items: Sequence[T], count: int) -> list[T]:
    """Pick `count` evenly spaced items: the middle one of each of `count` equal parts."""
    return [items[(2 * index + 1) * len(items) // (2 * count)] for index in range(count)]


def listed(faults: dict[str, str]) -> str:
    """Format clips and their faults for a message: "clip 'a' has …; clip 'b' is …"."""
    named = "; ".join(f"clip {name!r} {fault}" for name, fault in list(faults.items())[:_NAMED])
    return named + (f"; and {len(faults) - _NAMED} more" if len(faults) > _NAMED else "")


def _fault(clip: Clip, side: int, frames: int, setting: str) -> str | None:
    if clip.frames < frames:
        return f"has {clip.frames} frames, fewer than `clip_length` {frames}"
    if min(clip.attributes.height, clip.attributes.width) < side:
        return f"is {clip.attributes.width}x{clip.attributes.height}, smaller than {setting}"
    return None

"""Records and reports clips of a stage that do not match their ground truth in content.

These are the results of external methods and the LR clips of supplied pairs. What `shifts.Search`
finds is a parameter of the stored clip, from which the stage's warnings and the tables' notes are made.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import asdict

from pipelines.clips.corpora.clips import listed
from pipelines.clips.store import Clip
from pipelines.evaluation.shifts import Search, Shift
from pipelines.params.alignment import Aligned

SHIFT, FAULT = "shift", "fault"
"""Parameters of stored clips: a `Shift` that remains, or else the result of `Search.fault`."""


def found(search: Search, *, swapped: bool = False) -> dict[str, object]:
    """The parameters for a clip that has passed a search; none if it matches its ground truth.

    `swapped` says that the search was given the ground truth in the place of the restored frames.
    """
    shift = search.best()
    if fault := search.fault(shift):
        return {FAULT: fault}
    if shift is None:
        return {}
    return {SHIFT: asdict(-shift if swapped else shift) | {"gain": round(shift.gain, 1)}}


def notes(clips: Sequence[Clip], what: str) -> list[str]:
    """Phrases on the clips that do not match their ground truth. `what` is `results` or `LR frames`."""
    names: dict[str, list[str]] = {}
    for clip in clips:
        if fault := clip.attributes.parameters.get(FAULT):
            names.setdefault(fault, []).append(clip.name)
        elif shift := _shift(clip):
            names.setdefault(f"seem to be {shift}", []).append(clip.name)
    phrases = [f"the {what} of {listed(those, 3)} {fault}" for fault, those in names.items()]
    if len(phrases) > 4:
        phrases[3:] = [
            f"the {what} of {sum(map(len, list(names.values())[3:]))} more clips are misaligned"
        ]
    return phrases


def warnings(clips: Sequence[Clip], what: str, entry: Aligned, key: str) -> list[str]:
    """`notes` as sentences, and one with the offsets that correct the entry `key` of params.yaml."""
    sentences = [f"{note}." for note in notes(clips, what)]
    shifts = {clip.name: shift for clip in clips if (shift := _shift(clip))}
    if not shifts:
        return sentences
    offsets = {name: _offset(entry.offset_of(name), shift) for name, shift in shifts.items()}
    if len(shifts) == len(clips) and len(set(offsets.values())) == 1 and not entry.offsets:
        line = f"`offset: {next(iter(offsets.values()))}`"
    else:
        shown = [
            f"{json.dumps(name, ensure_ascii=False)}: {offset}" for name, offset in offsets.items()
        ]
        line = f"`offsets: {{{', '.join(shown[:20])}}}`" + f" (for 20 of {len(shown)} clips)" * (
            len(shown) > 20
        )
    gain = max(shift.gain for shift in shifts.values())
    return [
        *sentences,
        f"aligning them gains up to {gain:.1f} dB: unless the shift is intended, set {line} in {key}.",
    ]


def _shift(clip: Clip) -> Shift | None:
    stored = clip.attributes.parameters.get(SHIFT)
    return Shift(**stored) if stored else None


def _offset(stated: tuple[int, int, int], shift: Shift) -> str:
    """The sum of a stated offset and the shift that remains, in YAML."""
    amounts = {
        "frames": stated[0] + shift.frames,
        "down": stated[1] + shift.down,
        "right": stated[2] + shift.right,
    }
    return f"{{{', '.join(f'{key}: {amount}' for key, amount in amounts.items() if amount)}}}"

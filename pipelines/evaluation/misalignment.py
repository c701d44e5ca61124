"""Records and reports clips whose content is not aligned with their ground truth.

This concerns the results of external methods and the LR clips of supplied pairs. The outcome of
`shifts.Search` is stored in the clip's parameters, from which the stage's warnings and the tables'
notes are generated.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import asdict, replace

from pipelines.clips.corpora.source_clips import listed
from pipelines.clips.store import Clip
from pipelines.evaluation.shifts import Search, Shift
from pipelines.params.alignment import Aligned

SHIFT, FAULT = "shift", "fault"
"""Parameter keys of stored clips: an uncorrected `Shift`, or the result of `Search.fault`."""


def found(search: Search, *, swapped: bool = False, scale: float = 1) -> dict[str, object]:
    """Return the clip parameters that record a finished search's shift or fault; empty if none.

    `swapped` means that the search was given the ground truth in place of the restored frames.
    `scale` is the factor by which LR frames were upscaled for the search. It is no fault if they
    were sampled at the first pixel of each block, as by DUF's blur, so that shift is not recorded.
    """
    shift = search.best()
    if fault := search.fault(shift):
        return {FAULT: fault}
    if shift is None:
        return {}
    shift = -shift if swapped else shift
    to_first_pixel = (scale - 1) / 2
    if all(abs(pixels - to_first_pixel) < 1 for pixels in (shift.down, shift.right)):
        if not shift.frames:
            return {}
        shift = replace(shift, down=0, right=0)
    return {SHIFT: asdict(shift) | {"gain": round(shift.gain, 1)}}


def notes(clips: Sequence[Clip], what: str) -> list[str]:
    """Describe the misaligned clips in at most four phrases, grouped by shift or fault.

    `what` names the frames in the phrases: `results` or `LR frames`.
    """
    names: dict[str, list[str]] = {}
    for clip in clips:
        if fault := clip.attributes.parameters.get(FAULT):
            names.setdefault(fault, []).append(clip.name)
        elif shift := _shift(clip):
            names.setdefault(f"seem to be {shift}", []).append(clip.name)
    phrases = [f"the {what} of {listed(group, 3)} {fault}" for fault, group in names.items()]
    if len(phrases) > 4:
        phrases[3:] = [
            f"the {what} of {sum(map(len, list(names.values())[3:]))} more clips are misaligned"
        ]
    return phrases


def warnings(clips: Sequence[Clip], what: str, entry: Aligned, key: str) -> list[str]:
    """Return warning sentences on misaligned clips, with advice on how to correct any shift.

    They are the `notes`, followed by the `offset` or `offsets` to set in params.yaml.

    Args:
        what: names the frames, as in `notes`.
        entry: the external method or the corpus in params.yaml. The advice adds the detected shifts
            to the offsets that it already has.
        key: the place of that entry, such as `externals.my_tool`.
    """
    sentences = [f"{note}." for note in notes(clips, what)]
    shifts = {}
    for clip in clips:
        shift = _shift(clip)
        if shift:
            shifts[clip.name] = shift
    if not shifts:
        return sentences
    offsets = {name: _offset(entry.offset_of(name), shift) for name, shift in shifts.items()}
    if len(shifts) == len(clips) and len(set(offsets.values())) == 1 and not entry.offsets:
        line = f"`offset: {next(iter(offsets.values()))}`"
    else:
        items = [
            f"{json.dumps(name, ensure_ascii=False)}: {offset}" for name, offset in offsets.items()
        ]
        line = f"`offsets: {{{', '.join(items[:20])}}}`"
        if len(items) > 20:
            line += f" (for 20 of {len(items)} clips)"
    gain = max(shift.gain for shift in shifts.values())
    return [
        *sentences,
        f"aligning them gains up to {gain:.1f} dB: unless the shift is intended, "
        f"set {line} in {key}.",
    ]


def _shift(clip: Clip) -> Shift | None:
    stored = clip.attributes.parameters.get(SHIFT)
    return Shift(**stored) if stored else None


def _offset(stated: tuple[int, int, int], shift: Shift) -> str:
    """Add a detected shift to the configured offset, and format the sum as a YAML mapping."""
    amounts = {
        "frames": stated[0] + shift.frames,
        "down": stated[1] + shift.down,
        "right": stated[2] + shift.right,
    }
    return f"{{{', '.join(f'{key}: {amount}' for key, amount in amounts.items() if amount)}}}"

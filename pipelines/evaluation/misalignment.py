"""Records and reports clips whose content is not aligned with their ground truth.

This concerns the results of external methods and the LR clips of supplied pairs. The outcome of
`shifts.Search` is stored in the clip's parameters, from which the stages' messages and the tables'
notes are generated.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import asdict, replace

from pipelines.clips.corpora.source_clips import listed
from pipelines.clips.store import Clip
from pipelines.evaluation.shifts import Search, Shift
from pipelines.params import Pairs
from pipelines.params.alignment import Aligned
from pipelines.support.errors import VSRError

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


def warnings(clips: Sequence[Clip], entry: Aligned, key: str) -> list[str]:
    """Return sentences on another tool's misaligned results, with advice on how to correct a shift.

    Args:
        entry: the external method in params.yaml.
        key: the place of that entry, such as `externals.my_tool`.
    """
    sentences = [f"{note}." for note in notes(clips, "results")]
    if correction := _correction(clips, entry):
        gain = max(shift.gain for shift in map(_shift, clips) if shift)
        sentences.append(
            f"aligning them gains up to {gain:.1f} dB: unless the shift is intended, "
            f"set {correction} in {key}."
        )
    return sentences


def check_pairs(clips: Sequence[Clip], corpus: Pairs, name: str) -> None:
    """Refuse the LR `clips` of the corpus `name` unless they are aligned, or the corpus trusts them.

    Raises:
        VSRError: it names the clips, and the offsets that align them.
    """
    faults = notes(clips, "LR frames")
    if not faults or corpus.trust_alignment:
        return
    correction = _correction(clips, corpus)
    remedy = f"set {correction}" if correction else "correct the files or `exclude` these clips"
    raise VSRError(
        f"corpora.{name}: {'; '.join(faults)}: {remedy}, or add `trust_alignment: true` to take "
        "the pairs as they are."
    )


def _correction(clips: Sequence[Clip], entry: Aligned) -> str | None:
    """The key of params.yaml that adds the detected shifts to an entry's offsets; None if none."""
    offsets = {}
    for clip in clips:
        if shift := _shift(clip):
            offsets[clip.name] = _offset(entry.offset_of(clip.name), shift)
    if not offsets:
        return None
    if len(offsets) == len(clips) and len(set(offsets.values())) == 1 and not entry.offsets:
        return f"`offset: {next(iter(offsets.values()))}`"
    items = [
        f"{json.dumps(name, ensure_ascii=False)}: {offset}" for name, offset in offsets.items()
    ]
    line = f"`offsets: {{{', '.join(items[:20])}}}`"
    return f"{line} (for 20 of {len(items)} clips)" if len(items) > 20 else line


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

"""Divides a split into clips to train on, clips held out for validation, and unusable clips."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from itertools import chain, pairwise

from pipelines.clips import fit
from pipelines.clips.repeats import repeats
from pipelines.clips.store import Clip, Store
from pipelines.support.console.notes import Note, listed
from pipelines.support.errors import VSRError

Cuts = Mapping[str, Sequence[int]]
"""The first HR frame after each scene cut, by the names of the clips that have cuts."""

MOST_HELD_OUT = 8

REPEATS = "repeats the held-out clip"
"""What a note or an error says of a training clip that is a copy."""


@dataclass(frozen=True)
class ClipSet:
    """The `clips` that training crops are drawn from, and those `held_out` for validation.

    `notes` are for the model card, and name the clips that are not trained on. `shots` are the
    runs of frames in `clips` that a crop may lie in.
    """

    clips: list[Clip]
    held_out: list[Clip]
    notes: list[Note]
    shots: list[tuple[Clip, range]] = field(default_factory=list)


def clip_set(
    store: Store,
    split: str,
    side: int,
    frames: int,
    setting: str | None = None,
    hold_out: bool = False,
    cuts: Cuts | None = None,
    held_frames: int | None = None,
) -> ClipSet:
    """Choose a split's training and held-out clips, omitting any too short or small for a crop.

    Args:
        side, frames: the size of a crop, in pixels and frames.
        setting: where `side` comes from, for messages; by default `crop`.
        hold_out: if the store has no validation split, hold out a quarter of the clips, evenly
            spaced, and at most `MOST_HELD_OUT`. Clips that repeat these are left out.
        cuts: where clips are divided into shots.
        held_frames: hold out the clips that a training on crops of this many frames would.

    Raises:
        VSRError: no clip is left to train on.
    """
    clips = store.split(split)
    shots = {clip.name: _shots(clip, (cuts or {}).get(clip.name, ()), frames) for clip in clips}
    faults = {}
    for clip in clips:
        if fault := _fault(clip, side, frames, setting or f"`crop` {side}"):
            faults[clip.name] = fault
        elif not shots[clip.name]:
            faults[clip.name] = f"has no shot of `clip_length` {frames} frames"
    clips = [clip for clip in clips if clip.name not in faults]
    if not clips:
        raise VSRError(
            f"no {split} clip of {store.path} fits a crop ({listed(faults)}): lower that setting, "
            "or add larger clips."
        )
    notes = [Note(f"left out of the training: {listed(faults)}", "warning")] if faults else []
    if not hold_out or any(clip.attributes.split == "validation" for clip in store.clips.values()):
        return ClipSet(clips, [], notes, _shots_of(clips, shots))
    if len(clips) == 1:
        raise VSRError(
            f"`keep: best` and `patience` choose by held-out clips, and {store.path} has one "
            f"usable {split} clip and no validation split: add a clip, or set `keep: last` without "
            "`patience`."
        )
    candidates = clips
    if held_frames:
        fitting = [
            clip
            for clip in store.split(split)
            if min(fit.size(clip)) >= side
            and _shots(clip, (cuts or {}).get(clip.name, ()), held_frames)
        ]
        candidates = fitting if len(fitting) > 1 else clips
    count = min(MOST_HELD_OUT, max(1, len(candidates) // 4))
    held_out = {clip.name: clip for clip in evenly_spaced(candidates, count)}
    notes.append(Note(f"held out for validation: {', '.join(held_out)}"))
    clips = [clip for clip in clips if clip.name not in held_out]
    if not clips:
        raise VSRError(
            f"all {split} clips of {store.path} with `clip_length` {frames} frames are held out "
            "for `keep: best` or `patience`: add longer clips, or a validation split."
        )
    copies = repeats(store, [clip.name for clip in clips], store, list(held_out))
    if copies:
        named = listed({name: f"{REPEATS} {twin!r}" for name, twin in copies.items()})
        notes.append(Note(f"left out of the training: {named}"))
        clips = [clip for clip in clips if clip.name not in copies]
        if not clips:
            raise VSRError(
                f"every {split} clip of {store.path} repeats one that is held out for `keep: best` "
                f"or `patience` ({named}): add other footage."
            )
    return ClipSet(clips, list(held_out.values()), notes, _shots_of(clips, shots))


def _shots_of[T](clips: list[Clip], shots: Mapping[str, list[T]]) -> list[T]:
    return list(chain.from_iterable(shots[clip.name] for clip in clips))


def _shots(clip: Clip, cuts: Sequence[int], frames: int) -> list[tuple[Clip, range]]:
    """Divide an HR or LR clip at its scene cuts; return the shots of at least `frames` frames.

    `cuts` are indices of HR frames. Each shot is the clip with a range of its own frame indices.
    """
    first, factor = fit.spanned(clip).start, fit.time_factor(clip)
    starts = (min(clip.frames, max(0, -((first - cut) // factor))) for cut in cuts)
    bounds = pairwise((0, *starts, clip.frames))
    return [(clip, range(start, stop)) for start, stop in bounds if stop - start >= frames]


def evenly_spaced[T](items: Sequence[T], count: int) -> list[T]:
    """Pick `count` evenly spaced items: the middle one of each of `count` equal parts."""
    return [items[(2 * index + 1) * len(items) // (2 * count)] for index in range(count)]


def _fault(clip: Clip, side: int, frames: int, setting: str) -> str | None:
    """Return why a crop of `side` pixels and `frames` frames does not fit a clip, or None.

    `setting` names the origin of `side` in that phrase.
    """
    if clip.frames < frames:
        return f"has {clip.frames} frames, fewer than `clip_length` {frames}"
    if min(clip.attributes.height, clip.attributes.width) < side:
        return f"is {clip.attributes.width}x{clip.attributes.height}, smaller than {setting}"
    return None

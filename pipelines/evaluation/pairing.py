"""Pairs restored footage with its ground truth: clips by name, frames by number, pixels by place. Every guess is noted."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import PurePosixPath
from typing import Literal

import numpy as np

from pipelines.clips import fit, matching
from pipelines.clips.corpora.clips import frame_numbers, listed
from pipelines.clips.images import to_uint8
from pipelines.clips.media import Footage
from pipelines.support.errors import VSRError

By = Literal["number", "position"]

SCALE = 4
"""Maximum scale of the degradation. The ground truth may be larger than the restored frames by fewer rows and columns than this, at the
bottom and right, because they did not fill an LR pixel."""

MOST_CROPPED = 1.5
"""Ratio of sides from which two clips differ in scale, not by a border."""


@dataclass(frozen=True)
class View:
    """The frames `indices` of a clip, in ascending order, from the pixel `corner` (top, left) on."""

    clip: Footage
    indices: Sequence[int]
    corner: tuple[int, int] = (0, 0)

    def frames(self, size: fit.Size) -> Iterator[np.ndarray]:
        """Yield the frames, (H, W, 3) uint8 RGB of this size."""
        frames: Iterable[np.ndarray]
        if self.clip.files:
            frames = replace(
                self.clip, files=tuple(self.clip.files[index] for index in self.indices)
            ).frames()
        else:
            wanted = set(self.indices)
            frames = (
                frame
                for index, frame in zip(range(max(wanted) + 1), self.clip.frames(), strict=False)
                if index in wanted
            )
        top, left = self.corner
        return (to_uint8(frame[top : top + size[0], left : left + size[1]]) for frame in frames)


@dataclass(frozen=True)
class Pair:
    """What is scored of a clip: `size` pixels of as many restored as true frames. `notes` says what was guessed or left out."""

    restored: View
    truth: View
    size: fit.Size
    notes: tuple[str, ...] = ()

    def __len__(self) -> int:
        return len(self.restored.indices)

    def frames(self) -> Iterator[tuple[np.ndarray, np.ndarray]]:
        """Yield the restored and the true frames, (H, W, 3) uint8 RGB."""
        return zip(self.restored.frames(self.size), self.truth.frames(self.size), strict=True)

    def shifted(self, frames: int, down: int, right: int) -> Pair:
        """The part that both have, if the restored clip shows everything so many frames later and pixels further than the truth."""

        def moved(view: View, sign: int) -> View:
            first, top, left = (max(0, sign * amount) for amount in (frames, down, right))
            return View(
                view.clip,
                view.indices[first:][: len(self) - abs(frames)],
                (view.corner[0] + top, view.corner[1] + left),
            )

        size = (self.size[0] - abs(down), self.size[1] - abs(right))
        return replace(
            self, restored=moved(self.restored, 1), truth=moved(self.truth, -1), size=size
        )


def clips(
    restored: Mapping[str, Footage],
    truth: Mapping[str, Footage],
    failed: Iterable[str],
    common: bool,
) -> tuple[dict[str, tuple[Footage, Footage]], list[str]]:
    """Pairs of a restored clip and its ground truth by the name of the latter, and notes on them.

    Names are matched by `matching.by_name`. One clip on each side may have any name.

    Args:
        restored, truth: the clips by name.
        failed: clips that could not be opened, and are left out.
        common: leave out clips that one side lacks.

    Raises:
        VSRError: a clip exists on one side only.
    """
    failed = set(failed)
    if len(restored) == len(truth) == 1 and not failed:
        (one,), ((name, other),) = restored.values(), truth.items()
        return {name: (one, other)}, []
    found = matching.by_name(restored, truth)
    if not found:  # results with one image per clip, named after it
        images = _as_images(restored)
        if by_image := matching.by_name(images, truth):
            restored, found = images, by_image
    notes = matching.name_notes(found)
    for lacking, where in (
        (truth.keys() - found.keys() - failed, "the restored footage"),
        (restored.keys() - set(found.values()) - failed, "the ground truth"),
    ):
        lacking -= matching.by_name(failed, lacking).keys()
        if lacking and not (common and found):
            advice = ", or score those that both have with --common" if found else ""
            raise VSRError(
                f"{where} lacks the clip {min(lacking)!r}: give folders with the same clips{advice}."
            )
        if lacking:
            notes.append(
                f"{where} lacks {len(lacking)} of the clips, which are left out: {listed(sorted(lacking))}"
            )
    return {name: (restored[found[name]], truth[name]) for name in truth if name in found}, notes


def _as_images(restored: Mapping[str, Footage]) -> dict[str, Footage]:
    """Every frame as a clip of its own."""
    return {
        str(PurePosixPath("" if clip.alone else name, file.stem)): replace(
            clip, files=(file,), count=1
        )
        for name, clip in restored.items()
        for file in clip.files
    }


def frames(
    name: str,
    restored: Footage,
    truth: Footage,
    *,
    common: bool,
    by: By | None = None,
    centre: bool = False,
) -> Pair:
    """Pair the frames and pixels of a clip.

    Args:
        name: of the clip, for errors.
        restored, truth: its two versions.
        common: take the frames and the centre that both have.
        by: how to pair frames; by default by number, unless that of one clip begins at 0 and that of the other at 1.
        centre: only the centre frame is scored, so that a clip may consist of it.

    Raises:
        VSRError: the clips differ in length or size, and have no common part or it was not asked for.
    """
    ours, theirs, notes = _indices(name, restored, truth, common, by, centre)
    size = (min(restored.size[0], truth.size[0]), min(restored.size[1], truth.size[1]))
    corners = [(0, 0), (0, 0)]
    if restored.size != truth.size and fit.covers(truth.size, restored.size, SCALE):
        notes.append(
            f"only {_text(size)} pixels of the ground truth are scored, as the rest did not fill an LR pixel"
        )
    elif restored.size != truth.size:
        border = all(
            max(sides) < MOST_CROPPED * min(sides)
            for sides in zip(restored.size, truth.size, strict=True)
        )
        if not (common and border):
            raise VSRError(
                f"clip {name!r}: the restored frame is {_text(restored.size)}, but the true one is {_text(truth.size)}: both must have "
                f"the same size{'; --common scores the centre that both have' if border else ''}."
            )
        rows, columns = (
            matching.overlap(*sides, centred=True)
            for sides in zip(restored.size, truth.size, strict=True)
        )
        corners = [(rows.ours, columns.ours), (rows.truth, columns.truth)]
        notes.append(
            f"only the central {_text(size)} pixels are scored, of {_text(restored.size)} and {_text(truth.size)}"
        )
    return Pair(
        View(restored, ours, corners[0]), View(truth, theirs, corners[1]), size, tuple(notes)
    )


def _indices(
    name: str, restored: Footage, truth: Footage, common: bool, by: By | None, centre: bool
) -> tuple[Sequence[int], Sequence[int], list[str]]:
    """The indices of the restored frames and of the true ones that belong to them, and notes."""
    ours, theirs = (frame_numbers([file.name for file in clip.files]) for clip in (restored, truth))
    shared = sorted(set(ours or ()) & set(theirs or ()))
    same_count, count = restored.count == truth.count, min(restored.count, truth.count)
    if not same_count and count == 1 and by is None and (centre or (common and not shared)):
        return (
            [restored.count // 2],
            [truth.count // 2],
            ["its single frame is paired with the centre frame of the other clip"],
        )
    if not (same_count or common):
        shorter, longer = (
            ("restored", "true") if restored.count < truth.count else ("true", "restored")
        )
        raise VSRError(
            f"clip {name!r}: the {shorter} clip ends after {count} frames, but the {longer} one has more: both must have the same "
            "number of frames; --common scores those that both have."
        )
    if by == "number" and not shared:
        raise VSRError(
            f"clip {name!r}: no restored frame has the number of a true one: leave --pair out."
        )
    if ours and theirs and ours != theirs:
        numbers = matching.numbers_text("restored", ours, theirs)
        renumbered = same_count and ({ours[0], theirs[0]} == {0, 1} or _step(ours) != _step(theirs))
        if by == "number" or (by is None and shared and not renumbered):
            note = f"{numbers}: the {len(shared)} with the same number are scored (--pair position pairs them in order)"
            places = [
                {number: index for index, number in enumerate(side)} for side in (ours, theirs)
            ]
            return (
                [places[0][number] for number in shared],
                [places[1][number] for number in shared],
                [note],
            )
        other = " (--pair number pairs equal numbers)" if shared else ""
        return (
            range(count),
            range(count),
            [f"{numbers}: the first {count} are paired in order{other}"],
        )
    notes = (
        []
        if same_count
        else [
            f"the first {count} frames are scored, of {restored.count} restored and {truth.count} true ones"
        ]
    )
    return range(count), range(count), notes + matching.rate_notes(restored.fps, truth.fps)


def _step(numbers: Sequence[int]) -> int:
    return min(
        (after - before for before, after in zip(numbers, numbers[1:], strict=False)), default=1
    )


def _text(size: fit.Size) -> str:
    return f"{size[1]}x{size[0]}"

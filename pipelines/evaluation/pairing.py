"""Pairs restored footage with its ground truth, and records every guess in a note.

Clips are paired by name, frames by number and pixels by position.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import PurePosixPath
from typing import Literal

import numpy as np

from pipelines.clips import fit, matching
from pipelines.clips.corpora.source_clips import frame_numbers, listed
from pipelines.clips.fit import size_text
from pipelines.clips.media import Footage
from pipelines.clips.video.images import to_uint8
from pipelines.support.errors import VSRError

By = Literal["number", "position"]

SCALE = 4
"""Maximum scale of the degradation.

The ground truth may exceed the restored frames by fewer than this many rows and columns at the
bottom and right, because those did not fill an LR pixel.
"""

MOST_CROPPED = 1.5
"""Ratio of side lengths at or above which two clips differ in scale, not by a cropped border."""


@dataclass(frozen=True)
class View:
    """A part of a clip: the frames `indices` (ascending), cropped at `corner` (top, left)."""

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
    """The matching parts of a restored clip and its ground truth, ready to be scored.

    Both views have the same number of frames and are cropped to `size`. `notes` says what was
    guessed or left out.
    """

    restored: View
    truth: View
    size: fit.Size
    notes: tuple[str, ...] = ()

    def __len__(self) -> int:
        return len(self.restored.indices)

    def frames(self) -> Iterator[tuple[np.ndarray, np.ndarray]]:
        """Yield (restored, ground truth) frame pairs, each (H, W, 3) uint8 RGB."""
        return zip(self.restored.frames(self.size), self.truth.frames(self.size), strict=True)

    def shifted(self, frames: int, down: int, right: int) -> Pair:
        """Return the pair realigned to undo a shift, and trimmed to the part that both clips show.

        The restored clip shows its content `frames` frames later, `down` pixels lower and `right`
        pixels further right than the ground truth.
        """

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
    """Match restored clips with their ground truth by name, see `matching.by_name`.

    If each side has a single clip, the two are paired whatever their names.

    Args:
        restored, truth: the clips by name.
        failed: clips that could not be opened, and are left out.
        common: leave out clips that one side lacks.

    Returns:
        The (restored, ground truth) pairs keyed by ground-truth name, and notes on the matching.

    Raises:
        VSRError: a clip exists on one side only.
    """
    failed = set(failed)
    if len(restored) == len(truth) == 1 and not failed:
        (restored_clip,) = restored.values()
        ((name, truth_clip),) = truth.items()
        return {name: (restored_clip, truth_clip)}, []
    matches = matching.by_name(restored, truth)
    if not matches:  # results with one image per clip, named after it
        images = _as_images(restored)
        if by_image := matching.by_name(images, truth):
            restored = images
            matches = by_image
    notes = matching.name_notes(matches)
    for lacking, where in (
        (truth.keys() - matches.keys() - failed, "the restored footage"),
        (restored.keys() - set(matches.values()) - failed, "the ground truth"),
    ):
        lacking -= matching.by_name(failed, lacking).keys()
        if lacking and not (common and matches):
            name = min(lacking)
            spare = sorted(restored.keys() - set(matches.values())) if name in truth else []
            fitting = [each for each in spare if matching.by_name([each], [name])]
            if len(fitting) > 1:
                raise VSRError(
                    f"the clip {name!r} could be any of {listed(fitting)} in {where}: rename the "
                    f"right one to {name}, and move the others away."
                )
            advice = ", or score those that both have with --common" if matches else ""
            raise VSRError(
                f"{where} lacks the clip {name!r}: give folders with the same clips{advice}."
            )
        if lacking:
            notes.append(
                f"{where} lacks {len(lacking)} of the clips, which are left out: "
                f"{listed(sorted(lacking))}"
            )
    return {
        name: (restored[matches[name]], truth[name]) for name in truth if name in matches
    }, notes


def _as_images(restored: Mapping[str, Footage]) -> dict[str, Footage]:
    """Turn every frame file into a single-frame clip, named after the file."""
    images = {}
    for name, clip in restored.items():
        folder = "" if clip.alone else name
        for file in clip.files:
            images[str(PurePosixPath(folder, file.stem))] = replace(clip, files=(file,), count=1)
    return images


def frames(
    name: str,
    restored: Footage,
    truth: Footage,
    *,
    common: bool,
    by: By | None = None,
    centre: bool = False,
) -> Pair:
    """Pair the frames and pixels of a restored clip with those of its ground truth.

    Args:
        name: the clip's name, for error messages.
        restored, truth: the restored clip and its ground truth.
        common: if the clips differ, use their common frames and their common centre.
        by: how to pair frames. The default is by number, unless the frames seem to have been
            renumbered, e.g. from 1 instead of 0.
        centre: only the centre frame is scored, so a clip may consist of that frame alone.

    Raises:
        VSRError: the clips differ in length or size, and `common` is not set or they have no common
            part.
    """
    restored_indices, truth_indices, notes = _indices(name, restored, truth, common, by, centre)
    size = (min(restored.size[0], truth.size[0]), min(restored.size[1], truth.size[1]))
    corners = [(0, 0), (0, 0)]
    if restored.size != truth.size and fit.covers(truth.size, restored.size, SCALE):
        notes.append(
            f"only {size_text(size)} pixels of the ground truth are scored, "
            "as the rest did not fill an LR pixel"
        )
    elif restored.size != truth.size:
        border = all(
            max(sides) < MOST_CROPPED * min(sides)
            for sides in zip(restored.size, truth.size, strict=True)
        )
        if not (common and border):
            raise VSRError(
                f"clip {name!r}: the restored frame is {size_text(restored.size)}, "
                f"but the true one is {size_text(truth.size)}: both must have "
                f"the same size{'; --common scores the centre that both have' if border else ''}."
            )
        rows, columns = (
            matching.overlap(*sides, centred=True)
            for sides in zip(restored.size, truth.size, strict=True)
        )
        corners = [(rows.ours, columns.ours), (rows.truth, columns.truth)]
        notes.append(
            f"only the central {size_text(size)} pixels are scored, "
            f"of {size_text(restored.size)} and {size_text(truth.size)}"
        )
    return Pair(
        View(restored, restored_indices, corners[0]),
        View(truth, truth_indices, corners[1]),
        size,
        tuple(notes),
    )


def _indices(
    name: str, restored: Footage, truth: Footage, common: bool, by: By | None, centre: bool
) -> tuple[Sequence[int], Sequence[int], list[str]]:
    """Return the matching frame indices of the restored clip and the ground truth, and notes."""
    restored_numbers = frame_numbers([file.name for file in restored.files])
    truth_numbers = frame_numbers([file.name for file in truth.files])
    shared = sorted(set(restored_numbers or ()) & set(truth_numbers or ()))
    same_count = restored.count == truth.count
    count = min(restored.count, truth.count)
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
            f"clip {name!r}: the {shorter} clip ends after {count} frames, "
            f"but the {longer} one has more: both must have the same "
            "number of frames; --common scores those that both have."
        )
    if by == "number" and not shared:
        raise VSRError(
            f"clip {name!r}: no restored frame has the number of a true one: leave --pair out."
        )
    if restored_numbers and truth_numbers and restored_numbers != truth_numbers:
        numbers = matching.numbers_text(restored_numbers, truth_numbers)
        # Tools often number their output from 1 instead of 0, or without the gaps of the input.
        renumbered = same_count and (
            {restored_numbers[0], truth_numbers[0]} == {0, 1}
            or _step(restored_numbers) != _step(truth_numbers)
        )
        if by == "number" or (by is None and shared and not renumbered):
            note = (
                f"{numbers}: the {len(shared)} with the same number are scored (--pair position "
                "pairs them in order)"
            )
            return _positions(shared, restored_numbers), _positions(shared, truth_numbers), [note]
        hint = " (--pair number pairs equal numbers)" if shared else ""
        return (
            range(count),
            range(count),
            [f"{numbers}: the first {count} are paired in order{hint}"],
        )
    notes = (
        []
        if same_count
        else [
            f"the first {count} frames are scored, "
            f"of {restored.count} restored and {truth.count} true ones"
        ]
    )
    return range(count), range(count), notes + matching.rate_notes(restored.fps, truth.fps)


def _positions(wanted: Sequence[int], numbers: Sequence[int]) -> list[int]:
    """The index in `numbers` of each of the `wanted` frame numbers."""
    index_of = {number: index for index, number in enumerate(numbers)}
    return [index_of[number] for number in wanted]


def _step(numbers: Sequence[int]) -> int:
    """The smallest gap between consecutive frame numbers; 1 for a single frame."""
    return min(
        (after - before for before, after in zip(numbers, numbers[1:], strict=False)), default=1
    )

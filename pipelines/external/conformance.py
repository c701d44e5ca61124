"""Fits what another tool made to the ground truth: it is taken as it is, taken as a part of it, or refused."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import islice

import numpy as np

from pipelines.clips import matching
from pipelines.clips.fit import Size
from pipelines.clips.images import to_uint8
from pipelines.clips.media import Footage, Reading
from pipelines.params import External
from pipelines.support.errors import VSRError

READING = Reading(deep=True)
"""As `vsr score` reads: more than 8 bits and opaque RGBA are accepted, transparency is not."""


def reading(external: External) -> Reading:
    """How the results of an external method are read."""
    return replace(READING, matrix=external.matrix, range=external.range)


@dataclass(frozen=True)
class Fit:
    """A restored clip of `made` frames of `size`, for ground truth of `frames` frames of `whole`.

    `count` frames are scored: the restored ones from `skipped` on against the true ones from `first` on. They are compared at the size
    `scored`, from the (top, left) pixel `corner` of the restored frames, after these are `resized`, and `origin` of the true ones.
    Without these two, the centres are compared. `offset` is the one that the method states.
    """

    made: int
    size: Size
    frames: int
    whole: Size
    count: int
    skipped: int
    first: int
    scored: Size
    resized: bool
    corner: Size | None = None
    origin: Size | None = None
    offset: tuple[int, int, int] = (0, 0, 0)

    @property
    def part(self) -> dict[str, int] | None:
        """The `first` frame and the `top` and `left` pixel of the ground truth that are scored; None if all of it is."""
        if (self.count, self.scored) == (self.frames, self.whole):
            return None
        top, left = self.origin or _centred(self.whole, self.scored)
        return {"first": self.first, "top": top, "left": left}


def fit(
    name: str,
    external: External,
    clip: Footage,
    what: str,
    frames: int,
    whole: Size,
    truth: str = "",
) -> Fit:
    """How a restored clip fits ground truth of `frames` frames of the size `whole`.

    Args:
        name, external: the method.
        clip: what it made.
        what: the clip, for errors.
        frames, whole: see above.
        truth: the name of the true clip, for `offsets`.

    Raises:
        VSRError: it differs, and the method does not say how to score it.
    """
    late, down, right = offset = external.offset_of(truth)
    faults, remedies = [], []
    if clip.count != frames and external.frames is None and not late:
        faults.append(f"has {clip.count} frames instead of {frames}")
        remedies.append("`frames: first` or `frames: middle`")
    if clip.size != whole and external.size is None and not (down or right):
        faults.append(f"is {_text(clip.size)} instead of {_text(whole)}")
        remedies.append("`size: top_left`, `size: centre` or `size: resized`")
    if faults:
        raise VSRError(
            f"{what} {' and '.join(faults)}: to score the common part, add {', and '.join(remedies)} to externals.{name} in params.yaml."
        )
    resized = external.size == "resized" and clip.size != whole
    if resized and abs(clip.size[0] * whole[1] / (clip.size[1] * whole[0]) - 1) > 0.01:
        raise VSRError(
            f"{what} is {_text(clip.size)}, another shape than {_text(whole)}, so it cannot be resized: "
            "if it is cropped or padded, set `size: centre` or `size: top_left`."
        )
    size = whole if resized else clip.size
    time = matching.overlap(clip.count, frames, external.frames == "middle", late)
    rows = matching.overlap(size[0], whole[0], external.size == "centre", down)
    columns = matching.overlap(size[1], whole[1], external.size == "centre", right)
    if min(time.length, rows.length, columns.length) < 1:
        raise VSRError(
            f"{what} has nothing in common with its ground truth: reduce the offset of externals.{name} in params.yaml."
        )
    return Fit(
        made=clip.count,
        size=clip.size,
        frames=frames,
        whole=whole,
        count=time.length,
        skipped=time.ours,
        first=time.truth,
        scored=(rows.length, columns.length),
        resized=resized,
        corner=(rows.ours, columns.ours),
        origin=(rows.truth, columns.truth),
        offset=offset,
    )


def fitted(clip: Footage, how: Fit) -> Iterator[np.ndarray]:
    """The frames to score, (H, W, 3) uint8 RGB."""
    top, left = how.corner or _centred(how.whole if how.resized else how.size, how.scored)
    for frame in map(to_uint8, islice(clip.frames(), how.skipped, how.skipped + how.count)):
        frame = _resized(frame, how.whole) if how.resized else frame
        yield frame[top : top + how.scored[0], left : left + how.scored[1]]


def notes(fits: Sequence[Fit], external: External) -> list[str]:
    """What was done to the clips of a pair before they were scored, as phrases for the tables."""
    said = []
    if offsets := [one.offset for one in fits if any(one.offset)]:
        amounts = ", ".join(
            f"{key}: {amount}"
            for key, amount in zip(("frames", "down", "right"), offsets[0], strict=True)
            if amount
        )
        said.append(
            f"scored without the stated offset{', e.g.' * (len(set(offsets)) > 1)} ({amounts})"
        )
    scored, frames, made = (
        sum(getattr(one, key) for one in fits) for key in ("count", "frames", "made")
    )
    if scored < frames:
        which = (
            f", the {external.frames} ones of each clip"
            if external.frames and not any(late for late, *_ in offsets)
            else ""
        )
        said.append(f"scored on {scored} of {frames} frames{which}")
    if scored < made:
        said.append(f"{made - scored} surplus frames are left out")
    if other := next((one for one in fits if one.size != one.whole), None):
        part = {"centre": "common centre", "top_left": "common top left part"}.get(
            external.size or "", "common part"
        )
        done = "resized bicubically" if other.resized else f"scored on the {part}"
        said.append(f"{done}, e.g. {_text(other.size)} for {_text(other.whole)}")
    return said


def _centred(whole: Size, part: Size) -> Size:
    """The (top, left) pixel of a part in the centre."""
    return (whole[0] - part[0]) // 2, (whole[1] - part[1]) // 2


def _resized(frame: np.ndarray, size: Size) -> np.ndarray:
    from models.common.resize import imresize_to  # importing torch takes seconds
    from pipelines.clips.levels import to_frame, to_tensor

    return to_frame(imresize_to(to_tensor(frame), size))


def _text(size: Size) -> str:
    return f"{size[1]}x{size[0]}"

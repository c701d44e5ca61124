"""Fits what another tool made to the ground truth: it is taken as it is, taken as a part of it, or refused."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import islice

import numpy as np

from pipelines.clips.fit import Size
from pipelines.clips.footage import Footage, Reading
from pipelines.params import External
from pipelines.support.errors import VSRError

READING = Reading(deep=True, alpha="drop")
"""Tools write 10-bit videos and opaque RGBA frames."""


@dataclass(frozen=True)
class Fit:
    """A restored clip of `made` frames of `size`, for ground truth of `frames` frames of `whole`.

    `count` frames are scored: the restored ones from `skipped` on against the true ones from `first` on. They are compared at the size
    `scored`, in the centre of both, or `resized`.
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

    @property
    def part(self) -> dict[str, int] | None:
        """The `first` frame and the `top` and `left` pixel of the ground truth that are scored; None if all of it is."""
        if (self.count, self.scored) == (self.frames, self.whole):
            return None
        top, left = ((whole - part) // 2 for whole, part in zip(self.whole, self.scored, strict=True))
        return {"first": self.first, "top": top, "left": left}


def fit(name: str, external: External, clip: Footage, what: str, frames: int, whole: Size) -> Fit:
    """How a restored clip fits ground truth of `frames` frames of the size `whole`.

    Args:
        name, external: the method.
        clip: what it made.
        what: the clip, for errors.
        frames, whole: see above.

    Raises:
        VSRError: it differs, and the method does not say how to score it.
    """
    faults, remedies = [], []
    if clip.count != frames and external.frames is None:
        faults.append(f"has {clip.count} frames instead of {frames}")
        remedies.append("`frames: first` or `frames: middle`")
    if clip.size != whole and external.size is None:
        faults.append(f"is {_text(clip.size)} instead of {_text(whole)}")
        remedies.append("`size: centre` or `size: resized`")
    if faults:
        raise VSRError(
            f"{what} {' and '.join(faults)}: to score the common part, add {', and '.join(remedies)} to externals.{name} in params.yaml."
        )
    resized = external.size == "resized" and clip.size != whole
    if resized and abs(clip.size[0] * whole[1] / (clip.size[1] * whole[0]) - 1) > 0.01:
        raise VSRError(
            f"{what} is {_text(clip.size)}, another shape than {_text(whole)}, so it cannot be resized: if it is a crop, set `size: centre`."
        )
    count = min(clip.count, frames)
    skipped, first = ((length - count) // 2 if external.frames == "middle" else 0 for length in (clip.count, frames))
    scored = whole if resized else (min(clip.size[0], whole[0]), min(clip.size[1], whole[1]))
    return Fit(clip.count, clip.size, frames, whole, count, skipped, first, scored, resized)


def fitted(clip: Footage, how: Fit) -> Iterator[np.ndarray]:
    """The frames to score, (H, W, 3) uint8 RGB."""
    top, left = ((side - part) // 2 for side, part in zip(how.size, how.scored, strict=True))
    for frame in islice(clip.frames(), how.skipped, how.skipped + how.count):
        if frame.dtype == np.uint16:
            frame = np.rint(frame / 257).astype(np.uint8)
        yield _resized(frame, how.whole) if how.resized else frame[top : top + how.scored[0], left : left + how.scored[1]]


def notes(fits: Sequence[Fit], external: External) -> list[str]:
    """What was done to the clips of a pair before they were scored, as phrases for the tables."""
    said = []
    scored, frames, made = (sum(getattr(one, key) for one in fits) for key in ("count", "frames", "made"))
    if scored < frames:
        said.append(f"scored on {scored} of {frames} frames, the {external.frames} ones of each clip")
    if scored < made:
        said.append(f"{made - scored} surplus frames are left out")
    if other := next((one for one in fits if one.size != one.whole), None):
        sizes = f"{_text(other.size)} for {_text(other.whole)}"
        said.append(f"resized bicubically, e.g. {sizes}" if other.resized else f"scored on the common centre, e.g. {sizes}")
    return said


def _resized(frame: np.ndarray, size: Size) -> np.ndarray:
    from models.common.resize import imresize_to  # importing torch takes seconds
    from pipelines.clips.levels import to_frame, to_tensor

    return to_frame(imresize_to(to_tensor(frame), size))


def _text(size: Size) -> str:
    return f"{size[1]}x{size[0]}"

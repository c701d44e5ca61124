"""Matches an external tool's output to the ground truth: in full, in part, or not at all."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import islice

import numpy as np

from pipelines.clips import matching
from pipelines.clips.fit import Size, size_text
from pipelines.clips.media import Footage, Reading
from pipelines.clips.video.images import to_uint8
from pipelines.params import External
from pipelines.support.errors import VSRError

READING = Reading(deep=True)
"""The decoding options of `vsr score`: over 8 bits and opaque RGBA pass, transparency does not."""


def reading(external: External) -> Reading:
    """Return the options for decoding an external method's results, with its matrix and range."""
    return replace(READING, matrix=external.matrix, range=external.range)


@dataclass(frozen=True)
class Fit:
    """Which frames and pixels of an external tool's clip are compared with the ground truth.

    Attributes:
        made, size: frame count and (height, width) of the restored clip.
        frames, whole: frame count and (height, width) of the ground truth.
        count: number of frames that are scored.
        skipped, first: index of the first scored frame in the restored clip and the ground truth.
        scored: (height, width) of the scored region.
        resized: whether the restored frames are first resized to `whole`.
        corner, origin: (top, left) of the scored region in the restored frames (after resizing)
            and in the ground truth; None for the centre.
        offset: the method's configured offset, (frames, down, right).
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
        """Where the scored part begins in the ground truth; None if all of it is scored.

        The keys are `first` (frame index), `top` and `left` (pixels).
        """
        if (self.count, self.scored) == (self.frames, self.whole):
            return None
        top, left = self.origin or _centre_offset(self.whole, self.scored)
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
    """Decide which frames and pixels of an external result are scored against the ground truth.

    Args:
        name, external: the method's name and settings.
        clip: the clip that the tool restored.
        what: a description of the clip, for error messages.
        frames, whole: frame count and (height, width) of the ground truth.
        truth: the name of the ground-truth clip, to look up its entry in `offsets`.

    Raises:
        VSRError: the clip differs from the ground truth in length or size, and the method's
            settings do not resolve the difference.
    """
    late, down, right = offset = external.offset_of(truth)
    faults = []
    remedies = []
    if clip.count != frames and external.frames is None and not late:
        faults.append(f"has {clip.count} frames instead of {frames}")
        remedies.append("`frames: first` or `frames: middle`")
    if clip.size != whole and external.size is None and not (down or right):
        faults.append(f"is {size_text(clip.size)} instead of {size_text(whole)}")
        remedies.append("`size: top_left`, `size: centre` or `size: resized`")
    if faults:
        raise VSRError(
            f"{what} {' and '.join(faults)}: to score the common part, "
            f"add {', and '.join(remedies)} to externals.{name} in params.yaml."
        )
    resized = external.size == "resized" and clip.size != whole
    if resized and abs(clip.size[0] * whole[1] / (clip.size[1] * whole[0]) - 1) > 0.01:
        raise VSRError(
            f"{what} is {size_text(clip.size)}, another shape than {size_text(whole)}, so it "
            "cannot be resized: if it is cropped or padded, set `size: centre` or `size: top_left`."
        )
    size = whole if resized else clip.size
    time = matching.overlap(clip.count, frames, external.frames == "middle", late)
    rows = matching.overlap(size[0], whole[0], external.size == "centre", down)
    columns = matching.overlap(size[1], whole[1], external.size == "centre", right)
    if min(time.length, rows.length, columns.length) < 1:
        raise VSRError(
            f"{what} has nothing in common with its ground truth: "
            f"reduce the offset of externals.{name} in params.yaml."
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
    """Yield the frames to score, (H, W, 3) uint8 RGB, trimmed, resized and cropped by `how`."""
    top, left = how.corner or _centre_offset(how.whole if how.resized else how.size, how.scored)
    for frame in map(to_uint8, islice(clip.frames(), how.skipped, how.skipped + how.count)):
        frame = _resize(frame, how.whole) if how.resized else frame
        yield frame[top : top + how.scored[0], left : left + how.scored[1]]


def notes(fits: Sequence[Fit], external: External) -> list[str]:
    """Describe how a pair's clips were shifted, trimmed, cropped or resized, as table footnotes."""
    phrases = []
    if offsets := [clip.offset for clip in fits if any(clip.offset)]:
        amounts = ", ".join(
            f"{key}: {amount}"
            for key, amount in zip(("frames", "down", "right"), offsets[0], strict=True)
            if amount
        )
        phrases.append(
            f"scored without the stated offset{', e.g.' * (len(set(offsets)) > 1)} ({amounts})"
        )
    scored = sum(clip.count for clip in fits)
    frames = sum(clip.frames for clip in fits)
    made = sum(clip.made for clip in fits)
    if scored < frames:
        which = ""
        if external.frames and not any(late for late, *_ in offsets):
            which = f", the {external.frames} ones of each clip"
        phrases.append(f"scored on {scored} of {frames} frames{which}")
    if scored < made:
        phrases.append(f"{made - scored} surplus frames are left out")
    if mismatch := next((clip for clip in fits if clip.size != clip.whole), None):
        part = {"centre": "common centre", "top_left": "common top left part"}.get(
            external.size or "", "common part"
        )
        action = "resized bicubically" if mismatch.resized else f"scored on the {part}"
        phrases.append(f"{action}, e.g. {size_text(mismatch.size)} for {size_text(mismatch.whole)}")
    return phrases


def _centre_offset(whole: Size, part: Size) -> Size:
    """Return the (top, left) pixel of a crop of size `part` centred in a frame of size `whole`."""
    return (whole[0] - part[0]) // 2, (whole[1] - part[1]) // 2


def _resize(frame: np.ndarray, size: Size) -> np.ndarray:
    from models.common.resize import imresize_to  # importing torch takes seconds
    from pipelines.clips.levels import to_frame, to_tensor

    return to_frame(imresize_to(to_tensor(frame), size))

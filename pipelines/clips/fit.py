"""Whether an LR clip matches its HR clip in size and in time.

In size: a degradation crops HR to whole LR pixels, so HR may be up to one LR pixel larger at the right and at the bottom, and
half an HR pixel more if the scale is not a whole number. In time: LR frame i shows HR frame `first` + `factor` i, with both
numbers from the manifest; a network with a time scale of `factor` restores the HR frames in between.
"""

from __future__ import annotations

import numpy as np

from pipelines.clips.store import Clip, Store
from pipelines.params import GIVEN
from pipelines.support.errors import VSRError

Size = tuple[int, int]
"""(height, width) in pixels."""

TRUTH = "truth"
"""A parameter of clips, false for footage without ground truth."""

PART = "part"
"""A parameter of restored clips: the `first` frame and the `top` and `left` pixel of the ground truth that they show, if not all."""


def has_truth(clip: Clip) -> bool:
    """Whether a clip has ground truth or is some."""
    return bool(clip.attributes.parameters.get(TRUTH, True))


def untestable(hr: Store, lr: Store, degradation: str) -> str | None:
    """Why no method can be tested on a pair, as part of a sentence; None if one can."""
    if not lr.clips:
        return f"the corpus has no {degradation} LR clips"
    if degradation != GIVEN and not has_truth(next(iter(hr.clips.values()))):
        return f"the corpus has no ground truth, so it is tested only under `{GIVEN}`"
    return None


def size(clip: Clip) -> Size:
    """(H, W) of a clip's frames."""
    return clip.attributes.height, clip.attributes.width


def covers(hr: Size, restored: Size, scale: float) -> bool:
    """Whether HR frames are as large as frames restored by `scale`, apart from the pixels that the degradation cropped."""
    room = max(scale, 1) + (0 if scale == round(scale) else 0.5)
    return all(0 <= whole - part < room for whole, part in zip(hr, restored, strict=True))


def fits(hr: Size, lr: Size, scale: float) -> bool:
    """Whether LR frames have the size of HR frames reduced by `scale`."""
    return covers(hr, (round(scale * lr[0]), round(scale * lr[1])), scale)


def whole_scale(hr: Size, lr: Size) -> int | None:
    """The integer scale between HR and LR frames; None if there is none."""
    scale = hr[0] // lr[0]
    return scale if scale >= 1 and fits(hr, lr, scale) else None


def time_factor(lr: Clip) -> int:
    """The distance between neighbouring LR frames, in HR frames."""
    return int(lr.attributes.parameters.get("time", {}).get("factor", 1))


def spanned(lr: Clip, frames: range | None = None) -> range:
    """The HR frames from the first to the last of the given LR frames, by default of all."""
    shown = range(lr.frames) if frames is None else frames
    first, factor = lr.attributes.parameters.get("time", {}).get("first", 0), time_factor(lr)
    return range(first + factor * shown[0], first + factor * shown[-1] + 1)


def differs_in_time(hr: Clip, lr: Clip) -> bool:
    """Whether the number of HR frames contradicts the LR clip's manifest."""
    first, factor, covered = spanned(lr).start, time_factor(lr), spanned(lr).stop
    return not 0 <= hr.frames - covered < factor + first


def misfit(hr: Clip, lr: Clip, scale: float | None, time_scale: int = 1) -> str | None:
    """Why a network cannot restore an LR clip to its HR clip, as part of a sentence; None if it can.

    Args:
        hr, lr: the clips.
        scale: the network's scale; None if it restores to any size.
        time_scale: the factor by which the network raises the frame rate.
    """
    if differs_in_time(hr, lr) or (time_factor(lr) > 1 and time_scale == 1):
        return f"HR has {hr.frames} frames, the LR clips have {lr.frames}, and the network does not interpolate frames"
    if time_factor(lr) != time_scale:
        return f"the network raises the frame rate {time_scale} times, and the LR clips have one of {time_factor(lr)} HR frames"
    if scale is not None and not fits(size(hr), size(lr), scale):
        found = f"{_text(size(lr))} for {_text(size(hr))}"
        return f"the network upscales {scale:g} times and the LR clips are {found}"
    return None


def crop(truth: np.ndarray, restored: Size, scale: float, where: str) -> np.ndarray:
    """Crop a true frame (H, W, 3) to the part that a restored frame shows.

    Raises:
        VSRError: the sizes do not match; `where` begins the sentence.
    """
    if not covers(truth.shape[:2], restored, scale):
        raise VSRError(
            f"{where}: restored is {_text(restored)} but its ground truth is {_text(truth.shape[:2])}: "
            f"evaluate on LR clips that are {scale:g} times smaller than their HR clips."
        )
    return truth[: restored[0], : restored[1]]


def _text(size: Size) -> str:
    return f"{size[1]}x{size[0]}"

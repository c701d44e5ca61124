"""The clips that networks are timed on."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import islice

import numpy as np

from models.common.resize import imresize_to
from pipelines.clips import fit
from pipelines.clips.levels import to_frame, to_tensor
from pipelines.clips.store import Clip, Store
from pipelines.priors import kinds


@dataclass(frozen=True)
class Footage:
    """A clip to time: LR frames (h, w, 3) uint8, their frame rate, and the output size (H, W)."""

    frames: Sequence[np.ndarray]
    fps: float
    size: tuple[int, int]

    @property
    def lr(self) -> tuple[int, int]:
        """The (h, w) of the LR frames."""
        height, width = self.frames[0].shape[:2]
        return height, width


def footage(hr: Sequence[np.ndarray], scale: float, fps: float, count: int) -> Footage:
    """Make a clip of `count` LR frames by downscaling HR frames bicubically by `scale`.

    If there are too few HR frames, they are played forwards and backwards.
    """
    height, width = (int(side / scale) for side in hr[0].shape[:2])
    lr = [to_frame(imresize_to(to_tensor(frame), (height, width))) for frame in hr[:count]]
    there_and_back = lr + lr[-2:0:-1]
    frames = [there_and_back[index % len(there_and_back)] for index in range(count)]
    return Footage(frames, fps, (round(scale * height), round(scale * width)))


def of_corpus(store: Store, clip: Clip, scale: float, fps: float, count: int) -> Footage:
    """Make `count` LR frames to time from a clip of a corpus, see `footage`.

    A clip without ground truth is already LR, so it is not downscaled.
    """
    frames = list(islice(store.frames(clip.name), count))
    if fit.has_truth(clip):
        return footage(frames, scale, fps, count)
    height, width = fit.size(clip)
    return replace(
        footage(frames, 1, fps, count), size=(round(scale * height), round(scale * width))
    )


def random_priors(kind: kinds.Kind, clip: Footage) -> Iterator[np.ndarray]:
    """Yield a random stand-in (C, h, w) for each frame's prior; values do not affect the speed."""
    rng = np.random.default_rng(0)
    for _ in clip.frames:
        planes = rng.integers(0, 2, kind.shape(*clip.lr)).astype(kind.dtype)
        if planes.dtype == bool:
            planes[1:] = False  # dozens of masks on each pixel make a recurrent network overflow
        yield planes

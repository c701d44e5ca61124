"""The shared interpolator: raises the frame rate of an LR clip before any network restores it.

It follows DIS's flow, so it needs neither weights nor a prior, and all methods get the same frames.
It holds two given frames at a time.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

import numpy as np
import torch
from torch import Tensor
from torch.nn import functional as F

from models.common import dis, resampled_priors
from models.common.interpolation import frames_between
from models.common.resize import imresize
from pipelines.clips.levels import to_frame, to_tensor


def frames_at_rate(frames: Iterable[np.ndarray], factor: int) -> Iterator[np.ndarray]:
    """Yield the frames (h, w, 3) of a clip, with `factor - 1` new ones between each two.

    The given frames are unchanged, and the new ones are rounded to their type.
    """
    previous = None
    for frame in frames:
        if previous is not None and factor > 1:
            pair = to_tensor([previous, frame])
            forward, backward = _flows(pair)
            for position in range(1, factor):
                new = frames_between(pair[:1], pair[1:], forward, backward, position / factor)
                yield to_frame(new[0], frame.dtype == np.uint16)
        yield frame
        previous = frame


def prior_at_rate(name: str, prior: Iterable[np.ndarray], factor: int) -> Iterator[np.ndarray]:
    """Yield the prior (C, h, w) of each frame of `frames_at_rate`, given those of the given frames.

    `name` is its keyword. See `models.common.resampled_priors` for how it is derived.
    """
    if factor == 1:
        yield from prior
        return
    previous = None
    for planes in prior:
        given = torch.tensor(np.ascontiguousarray(planes))
        if previous is not None:
            new = resampled_priors.of_new_frames(name, previous, given, factor)
            yield from [new.numpy()] * (factor - 1)
        yield resampled_priors.of_given_frames(name, given, factor).numpy()
        previous = given


def _flows(pair: Tensor) -> tuple[Tensor, Tensor]:
    """Return the flow from the first of two frames (2, 3, h, w) to the second, and back.

    Each is (1, 2, h, w), in pixels. The frames are upscaled for the search, whose patches would be
    too coarse for LR frames.
    """
    height, width = pair.shape[-2:]
    missing = 0, max(0, dis.PATCH - width), 0, max(0, dis.PATCH - height)
    enlarged = imresize(255 * F.pad(pair, missing, mode="replicate"), dis.ENLARGE)
    flows = F.avg_pool2d(torch.cat(dis.search(enlarged, "medium")), dis.ENLARGE) / dis.ENLARGE
    forward, backward = flows[..., :height, :width].split(1)
    return forward, backward

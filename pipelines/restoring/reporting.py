"""Reports the frames that a recurrent network has made within a pass, which can take minutes and hands on none before its end."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, cast

import numpy as np
from torch import Tensor

from models import Network
from pipelines.support import progress

if TYPE_CHECKING:  # a real import would make the frames of all networks stale when that file changes
    from models.backbones.recurrent import RecurrentFeatures


def reported(network: Network, frames: Iterator[np.ndarray], mirrored: bool) -> Iterator[np.ndarray]:
    """Yield the restored frames of a clip, and meanwhile call `progress.made` whenever the network has upsampled one.

    That happens in the last propagation of a pass. With a head for any scale, the count includes the frames that a pass drops at its
    start, and is ahead by these until the pass ends. Networks that are not recurrent report nothing.

    Args:
        network: is watched until the last frame; what it computes does not change.
        frames: from `restore` with this network, without tiles and not yet started.
        mirrored: whether passes are mirrored, so that every frame is made twice.
    """
    if not any(parent.__name__ == "RecurrentFeatures" for parent in type(network).__mro__):
        yield from frames
        return
    recurrent = cast("RecurrentFeatures", network)
    delivered = 0

    def features(clip: Tensor, to_next: Tensor, to_previous: Tensor, kept: range) -> Iterator[Tensor]:
        for count, of_frame in enumerate(type(recurrent).features(recurrent, clip, to_next, to_previous, kept), 1):
            yield of_frame
            progress.made(delivered + count // (2 if mirrored else 1))

    vars(network)["features"] = features
    try:
        for frame in frames:
            delivered += 1
            yield frame
    finally:
        vars(network).pop("features", None)

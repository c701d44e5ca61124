"""Reports progress within a pass of a recurrent network, which can take minutes without output."""

from __future__ import annotations

from collections.abc import Iterator

import numpy as np

from models import Network
from models.common.registry import can_stream
from pipelines.support.console import progress


def reported(
    network: Network, frames: Iterator[np.ndarray], mirrored: bool
) -> Iterator[np.ndarray]:
    """Yield the restored frames, and call `progress.made` whenever the network upsamples one.

    Within a pass whose frames do not leave as they are made, only networks that call
    `Network.on_frame` report progress.

    Args:
        network: the network that makes `frames`. Its output does not change.
        frames: the iterator of `restore`, without tiles and not yet started.
        mirrored: whether passes are mirrored, so that every frame is made twice.
    """
    if can_stream(network) and not mirrored:
        for delivered, frame in enumerate(frames, 1):
            progress.made(delivered)
            yield frame
        return
    delivered = 0
    network.on_frame = lambda count: progress.made(delivered + count // (2 if mirrored else 1))
    try:
        for frame in frames:
            delivered += 1
            yield frame
    finally:
        network.on_frame = None

"""Reports the frames that a recurrent network has made within a pass, which can take minutes and hands on none before its end."""

from __future__ import annotations

from collections.abc import Iterator

import numpy as np

from models import Network
from pipelines.support import progress


def reported(network: Network, frames: Iterator[np.ndarray], mirrored: bool) -> Iterator[np.ndarray]:
    """Yield the restored frames of a clip, and meanwhile call `progress.made` whenever the network has upsampled one.

    That happens in the last propagation of a pass. With a head for any scale, the count includes the frames that a pass drops at its
    start, and is ahead by these until the pass ends. Networks that are not recurrent report nothing.

    Args:
        network: is watched until the last frame; what it computes does not change.
        frames: from `restore` with this network, without tiles and not yet started.
        mirrored: whether passes are mirrored, so that every frame is made twice.
    """
    delivered = 0
    network.on_frame = lambda count: progress.made(delivered + count // (2 if mirrored else 1))
    try:
        for frame in frames:
            delivered += 1
            yield frame
    finally:
        network.on_frame = None

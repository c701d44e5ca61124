"""Reports progress within a pass of a recurrent network, which can take minutes without output."""

from __future__ import annotations

from collections.abc import Iterator

import numpy as np

from models import Network
from pipelines.support import progress


def reported(
    network: Network, frames: Iterator[np.ndarray], mirrored: bool
) -> Iterator[np.ndarray]:
    """Yield the restored frames, and call `progress.made` whenever the network upsamples one.

    Only networks that call `Network.on_frame` report progress. With an any-scale head, the count
    includes the frames that a pass drops at its start, and so runs ahead until the pass ends.

    Args:
        network: the network that makes `frames`. Its output does not change.
        frames: the iterator of `restore`, without tiles and not yet started.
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

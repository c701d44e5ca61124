"""Restores a clip that does not fit the GPU, by holding its features in host memory."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator

import numpy as np

from models import Network
from models.backbones.recurrent import RecurrentFeatures
from pipelines.restoring.runners import TooLarge


def with_offloading(
    network: Network, device: str, frames_from: Callable[[int], Iterator[np.ndarray]]
) -> Iterator[np.ndarray]:
    """Yield a clip's restored frames; if the GPU runs out of memory, go on with offloaded features.

    Unlike shorter passes or tiles, this changes no frame, so scores do not depend on the GPU.

    Args:
        network, device: what `frames_from` runs, and where.
        frames_from: restores the clip from the frame with the given index on.

    Raises:
        TooLarge: the clip does not fit even so, or the network is not recurrent.
    """
    parts = [part for part in network.modules() if isinstance(part, RecurrentFeatures)]
    done = 0
    try:
        for frame in frames_from(0):
            yield frame
            done += 1
        return
    except TooLarge:
        if device == "cpu" or not parts:
            raise
    # Outside the handler, whose traceback holds the tensors of the first attempt.
    print(
        "note: a clip does not fit the GPU, so its features are held in host memory.",
        file=sys.stderr,
        flush=True,
    )
    for part in parts:
        part.offloads = True
    try:
        yield from frames_from(done)
    except TooLarge as error:
        raise TooLarge(f"even with their features in host memory, {error}") from error
    finally:
        for part in parts:
            part.offloads = False

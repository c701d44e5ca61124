"""Restores a stream in constant memory.

Each frame is restored as soon as the frames that it depends on have arrived.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass

import numpy as np
import torch

from models import Network
from pipelines.clips.cuts import Cuts
from pipelines.restoring.passes import (
    check_passes,
    chunks_of,
    inner_overlap,
    steps,
    uses_other_frames,
    windows,
)
from pipelines.restoring.restore import (
    carries_state,
    check_inputs,
    checked,
    prepared,
    restore_passes,
)
from pipelines.restoring.scenes import restore_scenes
from pipelines.restoring.speed import PLAIN, Speed
from pipelines.restoring.tiles import Size
from pipelines.support.errors import VSRError


@dataclass(frozen=True)
class Lookahead:
    """The passes over a stream: `window` frames each, dropping `overlap` at each inner edge."""

    window: int
    overlap: int

    @property
    def first(self) -> int:
        """How many more frames must arrive before the stream's first frame is restored."""
        return self.window - 1

    @property
    def delay(self) -> int:
        """The most frames that any later frame has to wait for before it is restored."""
        return self.window - 1 - self.overlap


def lookahead(network: Network, window: int, overlap: int) -> Lookahead:
    """Choose the window and overlap with which a network restores a stream.

    The given `window` and `overlap` apply to networks that look ahead to the end of a clip. Other
    networks get the shortest passes that they can use.

    Raises:
        VSRError: the window is too short for the overlap or the network, or the network needs
            priors, which a stream does not carry.
    """
    if network.priors:
        raise VSRError(
            f"{network.name} needs {' and '.join(network.priors)} for every frame, which a pipe "
            "does not carry: restore a file or a folder of frames."
        )
    if carries_state(network, tiled=False):
        return Lookahead(sum(chunks_of(network)), 0)
    if network.lookahead is None:
        overlap = inner_overlap(network, overlap)
        check_passes(network, window, overlap)
        return Lookahead(window, overlap)
    return Lookahead(max(network.min_frames, 2 * network.lookahead + 1), network.lookahead)


def live(
    network: Network,
    frames: Iterable[np.ndarray],
    passes: Lookahead,
    *,
    device: torch.device | str = "cpu",
    size: Size | None = None,
    speed: Speed = PLAIN,
    restarts: tuple[int, int] | None = None,
    by_scene: bool = False,
) -> Iterator[np.ndarray]:
    """Super-resolve a stream.

    The result equals that of `restore` on the whole clip with the same passes. An online network
    carries its state from frame to frame, so its result equals that of a single pass.

    Args:
        network: see `restore`; it must not need priors.
        frames: LR frames, (h, w, 3) RGB, uint8 or uint16, as they arrive.
        passes: from `lookahead`.
        device: where the network runs.
        size: (H, W) of the restored frames, for networks that restore at any scale.
        speed: precision and compilation.
        restarts: for an online network that is to start anew, the period and warm-up of `steps`.
        by_scene: restore each scene separately, see `Cuts.watch_live`.

    Yields:
        The restored frames, (s*h, s*w, 3) RGB of the same type: one per LR frame, or
        `network.output_frames(T)` for T frames if the network interpolates.

    Raises:
        VSRError: as `restore`.
    """
    check_inputs(network, {}, size)

    def scene(network: Network, frames: Iterable[np.ndarray], **_: object) -> Iterator[np.ndarray]:
        inputs = checked(frames, {})
        if carries_state(network, tiled=False):
            period, warm_up = restarts or (None, 0)
            cut = steps(inputs, period, warm_up, *chunks_of(network))
        else:
            cut = windows(inputs, passes.window, passes.overlap, at_once=True)
        run = prepared(network, device, speed, mirrored=False, tiled=False)
        return restore_passes(run, cut, size)

    if by_scene and uses_other_frames(network):
        cuts = Cuts()
        watched = cuts.watch_live(frames)
        yield from restore_scenes(network, watched, cuts.found, priors={}, restorer=scene)
    else:
        yield from scene(network, frames)

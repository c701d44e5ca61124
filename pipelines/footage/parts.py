"""Cuts a clip into parts that can be restored anywhere, to the frames of an undivided run.

A part is a run of the very passes that one machine would compute, with their LR frames and priors.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import chain, groupby, islice

import numpy as np

from models import Network
from pipelines.footage.model import Model
from pipelines.footage.pieces import Pieces
from pipelines.restoring.restore import Input, carries_state, passes_of, prepared, restore_passes
from pipelines.restoring.scenes import extend
from pipelines.restoring.sizes import Sizes
from pipelines.support.errors import VSRError

FRAMES = 16
"""A part ends at the first possible place after this many frames, or with its scene."""

MAX_BYTES = 2**31
"""The most bytes of LR frames in a part that grows because a network's state cannot be cut."""

Layers = tuple[Input, ...]
"""The input for a frame's colours and, if it is transparent, the one for its alpha channel."""
Pass = tuple[list[Layers], int, int]
"""See `restore.windows`."""


@dataclass(frozen=True)
class Part:
    """Passes of one scene, of whose restored frames the first `made` are used.

    `kept` are the indices of those to deliver. Indices from `made` on repeat the last frame, which
    fills the gap before a cut if the network interpolates.
    """

    passes: list[Pass]
    made: int
    kept: range

    def restored(
        self, model: Model, pieces: Pieces, sizes: Sizes
    ) -> Iterator[tuple[np.ndarray, ...]]:
        """Yield the layers of each frame, (H, W, 3) at `sizes.written`. Raises like `restore`."""

        def layer(index: int) -> Iterator[np.ndarray]:
            tiled = pieces.tile is not None
            run = prepared(model.network, model.device, model.speed, pieces.mirrored, tiled)
            passes = (
                ([layers[index] for layers in inputs], first, last)
                for inputs, first, last in self.passes
            )
            frames = restore_passes(run, passes, sizes.asked, pieces.tile, pieces.tile_overlap)
            return sizes.resized(frames)

        inputs, _, _ = self.passes[0]
        frames = zip(*map(layer, range(len(inputs[0]))), strict=True)
        for index in range(self.kept.stop):
            if index < self.made:
                frame = next(frames)
            if index in self.kept:
                yield frame


def divide(
    network: Network, inputs: Iterable[Layers], cuts: Sequence[int], pieces: Pieces, wanted: range
) -> Iterator[Part]:
    """Yield the parts of a clip while it is read; the counterpart of `scenes.restore_scenes`.

    Args:
        inputs: of every frame of the clip.
        cuts: the first frame of every scene but the first; it may grow as `Cuts.found` does.
        wanted: the indices of the restored frames to deliver, up to the end of the clip.

    Raises:
        VSRError: the passes do not fit the network, or a part would exceed `MAX_BYTES`.
    """
    assert pieces.window is not None
    tiled = pieces.tile is not None
    start = 0
    for _, numbered in groupby(enumerate(inputs), lambda item: bisect_right(cuts, item[0])):
        scene = (layers for _, layers in numbered)
        head = list(islice(scene, network.min_frames))
        extended = len(head) < network.min_frames and bool(cuts)
        frames = extend(head, network.min_frames) if extended else chain(head, scene)
        passes = passes_of(
            network, frames, pieces.window, pieces.overlap, tiled, pieces.short_end, pieces.restarts
        )
        for group, count in _grouped(passes, network, tiled):
            last_inputs, _, last = group[-1]
            count = len(head) if extended else count
            length = network.time_scale * count
            made = network.output_frames(count) if last == len(last_inputs) else length
            if kept := range(max(0, wanted.start - start), min(length, wanted.stop - start)):
                yield Part(group, made, kept)
            start += length


def _grouped(
    passes: Iterable[Pass], network: Network, tiled: bool
) -> Iterator[tuple[list[Pass], int]]:
    """Join a scene's passes to parts; yield each with the number of LR frames that it restores."""
    group: list[Pass] = []
    count = 0
    for inputs, first, last in passes:
        needs_state = carries_state(network, tiled) and not first
        if count >= FRAMES and not needs_state:
            yield group, count
            group = []
            count = 0
        if needs_state and count * sum(frame.nbytes for frame, _ in inputs[0]) > MAX_BYTES:
            raise VSRError(
                f"{network.name} carries its state through more than {count} frames, too many to "
                "send to one worker: leave --cluster out."
            )
        group.append((inputs, first, last))
        count += last - first
    yield group, count

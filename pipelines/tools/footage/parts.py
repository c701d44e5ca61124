"""Splits a clip into parts that any worker can restore, with the frames of a single run.

A part is a run of the very passes that one machine would compute, with their LR frames and priors.
Where a network's state runs through a whole scene, each part hands it over to the next.
"""

from __future__ import annotations

import math
from bisect import bisect_right
from collections.abc import Generator, Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import chain, groupby, islice

import numpy as np

from models import Network
from models.backbones.online import State
from pipelines.restoring.restore import Input, carries_state, passes_of, prepared, restore_passes
from pipelines.restoring.runners import OnlineRunner
from pipelines.restoring.scenes import extend
from pipelines.restoring.sizes import Sizes
from pipelines.support.errors import VSRError
from pipelines.tools.footage.model import Model
from pipelines.tools.footage.pieces import Pieces

FRAMES = 16
"""A part ends at the first possible place after this many frames, or with its scene."""

MAX_BYTES = 2**31
"""The most bytes of LR frames in a part that grows because workers cannot hand a state over."""

Layers = tuple[Input, ...]
"""The input for a frame's colours and, if it is transparent, the one for its alpha channel."""
Pass = tuple[list[Layers], int, int]
"""Input frames, and the range of them to restore, as `passes.windows` yields them."""


@dataclass(frozen=True)
class Part:
    """Consecutive passes of one scene, which one worker restores. They give `made` frames.

    `kept` are the indices of those to deliver. Indices from `made` on repeat the last frame, which
    fills the gap before a cut if the network interpolates. A part that `continues` begins with the
    states of the part before it, which `hands_over`.
    """

    passes: list[Pass]
    made: int
    kept: range
    continues: bool = False
    hands_over: bool = False

    def restored(
        self, model: Model, pieces: Pieces, sizes: Sizes, states: Sequence[State] = ()
    ) -> Generator[tuple[np.ndarray, ...], None, list[State] | None]:
        """Yield the layers of each frame, (H, W, 3) at `sizes.written`. Raises like `restore`.

        `states`, and the result if the part hands over, are the network's state for each layer, on
        the CPU.
        """
        assert bool(states) == self.continues
        tiled = pieces.tile is not None
        inputs, _, _ = self.passes[0]
        runs = [
            prepared(model.network, model.device, model.speed, pieces.mirrored, tiled)
            for _ in inputs[0]
        ]
        online = [run for run in runs if isinstance(run, OnlineRunner)]
        for run, state in zip(online, states, strict=False):
            run.state.append(tuple(tensor.to(run.device) for tensor in state))

        def layer(index: int) -> Iterator[np.ndarray]:
            passes = (
                ([layers[index] for layers in inputs], first, last)
                for inputs, first, last in self.passes
            )
            return sizes.resized(
                restore_passes(runs[index], passes, sizes.asked, pieces.tile, pieces.tile_overlap)
            )

        frames = zip(*map(layer, range(len(runs))), strict=True)
        for index in range(self.kept.stop):
            if index < self.made:
                frame = next(frames)
            if index in self.kept:
                yield frame
        if not self.hands_over:
            return None
        return [tuple(tensor.cpu() for tensor in run.state[0]) for run in online]


def divide(
    network: Network,
    inputs: Iterable[Layers],
    cuts: Sequence[int],
    pieces: Pieces,
    wanted: range,
    longest: int | None = None,
) -> Iterator[Part]:
    """Yield the parts of a clip while it is read; the counterpart of `scenes.restore_scenes`.

    Args:
        inputs: of every frame of the clip.
        cuts: the first frame of every scene but the first; it may grow as `Cuts.found` does.
        wanted: the indices of the restored frames to deliver, up to the end of the clip.
        longest: the most frames of a part whose network never starts anew within a scene; None if
            the workers cannot hand a state over.

    Raises:
        VSRError: the passes do not fit the network, or a part would exceed `MAX_BYTES`.
    """
    assert pieces.window is not None
    tiled = pieces.tile is not None
    start = 0
    for number, numbered in groupby(enumerate(inputs), lambda item: bisect_right(cuts, item[0])):
        scene = (layers for _, layers in numbered)
        head = list(islice(scene, network.min_frames))
        extended = len(head) < network.min_frames and bool(cuts)
        frames: Iterable[Layers] = chain(head, scene)
        if extended:
            longer = (extend(layer, network.min_frames) for layer in zip(*head, strict=True))
            frames = zip(*longer, strict=True)
        passes = passes_of(
            network, frames, pieces.window, pieces.overlap, tiled, pieces.short_end, pieces.restarts
        )
        is_over = number < len(cuts) and network.time_scale * cuts[number] <= wanted.start
        continues = False
        for group, count, hands_over in _group_passes(
            passes, network, tiled, None if pieces.restarts else longest
        ):
            last_inputs, _, last = group[-1]
            count = len(head) if extended else count
            length = network.time_scale * count
            made = network.output_frames(count) if last == len(last_inputs) else length
            kept = range(max(0, wanted.start - start), min(length, wanted.stop - start))
            if kept or (hands_over and not is_over):
                yield Part(group, made, kept, continues, hands_over)
            continues = hands_over
            start += length


def _group_passes(
    passes: Iterable[Pass], network: Network, tiled: bool, longest: int | None
) -> Iterator[tuple[list[Pass], int, bool]]:
    """Join a scene's passes to parts.

    Yields:
        The passes, the number of LR frames that they restore, and whether the next need their state.
    """
    group: list[Pass] = []
    count = 0
    for inputs, first, last in passes:
        needs_state = carries_state(network, tiled) and not first
        if count >= ((longest or math.inf) if needs_state else FRAMES):
            yield group, count, needs_state
            group = []
            count = 0
        if needs_state and count * sum(frame.nbytes for frame, _ in inputs[0]) > MAX_BYTES:
            raise VSRError(
                f"{network.name} carries its state through more than {count} frames, too many to "
                "send to one worker: leave --cluster out."
            )
        group.append((inputs, first, last))
        count += last - first
    yield group, count, False

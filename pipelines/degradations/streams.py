"""Streams a clip through the steps of a recipe, on a CPU or GPU, in chunks of frames.

Frames are (C, H, W) tensors in 8-bit levels, 0 to 255, neither rounded nor clipped between steps. A
clip is a list of frames and not one tensor, because a real-world recipe may resize every frame
differently.
"""

from __future__ import annotations

import itertools
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, replace

import numpy as np
import torch
from torch import Tensor

from pipelines.degradations.entries import Entry, entry_of_frame

Chunk = list[Tensor]
"""Consecutive frames."""


@dataclass(frozen=True)
class Stream:
    """The frames of a clip, which can be read once. See `apply_entries` for the fields."""

    chunks: Iterator[Chunk]
    tensor: Callable[[np.ndarray], Tensor]
    stack: ExitStack
    start: int
    size: int

    def frames(self) -> Iterator[Tensor]:
        """The frames one by one."""
        return itertools.chain.from_iterable(self.chunks)

    def with_frames(self, frames: Iterator[Tensor]) -> Stream:
        """A stream of other frames, in chunks of `size`."""
        return replace(self, chunks=iter(lambda: list(itertools.islice(frames, self.size)), []))


Apply = Callable[[Entry, Stream], Stream]


def framewise(
    function: Callable[[Tensor, list[Entry]], Tensor], *, integers: bool = False
) -> Apply:
    """Apply a step that treats every frame by itself.

    Args:
        function: takes frames (F, C, H, W) and the values of each, see `entry_of_frame`. Values
            named `height` and `width` are the size of its result, and the same for all frames of a
            call.
        integers: the function takes 8-bit frames as they are. Otherwise they are converted to
            float64.
    """

    def apply_to_chunk(values: Sequence[Entry], chunk: Chunk) -> Iterator[Tensor]:
        sizes = [
            (frame.shape, value.get("height"), value.get("width"))
            for frame, value in zip(chunk, values, strict=True)
        ]
        for _, group in itertools.groupby(range(len(chunk)), key=sizes.__getitem__):
            indices = list(group)
            # A single frame is not copied: it may be a memory-mapped one of a store.
            clip = (
                torch.stack([chunk[index] for index in indices])
                if len(indices) > 1
                else chunk[indices[0]][None]
            )
            if not (integers or clip.is_floating_point()):
                clip = clip.to(torch.float64, memory_format=torch.contiguous_format)
            yield from function(clip, [values[index] for index in indices]).unbind()

    def chunks(entry: Entry, stream: Stream) -> Iterator[Chunk]:
        start = stream.start
        for chunk in stream.chunks:
            yield list(
                apply_to_chunk(
                    [entry_of_frame(entry, start + index) for index in range(len(chunk))], chunk
                )
            )
            start += len(chunk)

    return lambda entry, stream: replace(stream, chunks=chunks(entry, stream))

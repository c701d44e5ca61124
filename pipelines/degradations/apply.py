"""Applies the entries of a drawn recipe to frames."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack

import numpy as np
from torch import Tensor

from pipelines.degradations.base import step_class
from pipelines.degradations.entries import Entry
from pipelines.degradations.streams import Chunk, Stream


def apply_entries(
    entries: Sequence[Entry],
    chunks: Iterator[Chunk],
    tensor: Callable[[np.ndarray], Tensor],
    stack: ExitStack,
    *,
    start: int = 0,
    size: int = 1,
) -> Iterator[Chunk]:
    """Apply the steps of a drawn recipe to a streamed clip.

    Args:
        entries: the drawn steps, see `draw`. A codec adds what it measures to its entry, under the
            key `measured`.
        chunks: the clip, cropped to `crop`, a few frames at a time.
        tensor: converts a decoded 8-bit frame (H, W, C) to a (C, H, W) tensor like those of the
            clip.
        stack: keeps encoders open until all frames are read.
        start: the number of the first frame given within its clip.
        size: the number of frames per chunk after a temporal step or a codec.

    Returns:
        The LR clip, in chunks.

    Raises:
        VSRError: a step is unknown, or a codec cannot encode the frames.
    """
    stream = Stream(chunks, tensor, stack, start, size)
    for entry in entries:
        stream = step_class(entry["op"]).apply_to_stream(entry, stream)
    return stream.chunks

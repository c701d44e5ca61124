"""Batches of frames, sent from a worker to the store."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from pipelines.clips.store import Frame
from pipelines.support import progress

BATCH_BYTES = 8 * 2**20
BATCH_FRAMES = 8
"""Small frames that wait lie between freed tensors on the heap, whose space cannot be joined: each can hold megabytes."""


def batches(frames: Iterable[Frame]) -> Iterator[list[Frame]]:
    """Group frames into lists of about `BATCH_BYTES` and at most `BATCH_FRAMES`, which bounds both the number of messages and memory.

    Every frame of the clip is reported to `progress.made` as it arrives, since a list of small frames can take minutes.
    """
    batch: list[Frame] = []
    size = 0
    for count, frame in enumerate(frames, 1):
        progress.made(count)
        batch.append(frame)
        size += sum(array.nbytes for array in frame.values())
        if size >= BATCH_BYTES or len(batch) == BATCH_FRAMES:
            yield batch
            batch, size = [], 0
    if batch:
        yield batch

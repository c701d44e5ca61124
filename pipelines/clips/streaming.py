"""Batches of frames, sent from a worker to the store."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from pipelines.clips.store import Frame
from pipelines.support import progress

BATCH_BYTES = 8 * 2**20


def batches(frames: Iterable[Frame]) -> Iterator[list[Frame]]:
    """Group frames into lists of about `BATCH_BYTES`, which bounds both the number of messages and memory.

    Every frame of the clip is reported to `progress.made` as it arrives, since a list of small frames can take minutes.
    """
    batch: list[Frame] = []
    size = 0
    for count, frame in enumerate(frames, 1):
        progress.made(count)
        batch.append(frame)
        size += sum(array.nbytes for array in frame.values())
        if size >= BATCH_BYTES:
            yield batch
            batch, size = [], 0
    if batch:
        yield batch

"""Groups frames into the batches that a worker sends to the store's writer."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from pipelines.clips.store import Frame
from pipelines.support.console import progress

BATCH_BYTES = 8 * 2**20
BATCH_FRAMES = 8
"""Maximum number of frames in a batch.

Small frames that wait in a batch fragment the heap: they lie between freed tensors, whose space
then cannot be merged, so each frame can pin megabytes.
"""


def batches(frames: Iterable[Frame]) -> Iterator[list[Frame]]:
    """Group frames into lists of about `BATCH_BYTES` and at most `BATCH_FRAMES` frames.

    This bounds both the number of messages and the memory. Each frame is reported to
    `progress.made` as it arrives, since filling a list of small frames can take minutes.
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

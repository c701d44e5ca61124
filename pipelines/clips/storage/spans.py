"""Clips inside the shards of another store, which a new store takes over without unpacking them."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import lru_cache
from pathlib import Path

import pyarrow as pa

from pipelines.clips.storage.store_format import Clip

MAGIC_BYTES = 8
"""The length of what precedes the stream in an Arrow file."""

_BLOCK_BYTES = 24
"""The length of a record batch's entry in the footer of an Arrow file."""


@dataclass(frozen=True)
class Span:
    """A clip in the file `shard`, whose bytes must never change."""

    clip: Clip
    shard: Path

    @property
    def schema(self) -> pa.Schema:
        return _index(self.shard)[0]

    @property
    def size(self) -> int:
        """The bytes of a file with only this clip. They decide where shards end."""
        _, messages, starts = _index(self.shard)
        others = len(messages) - self.clip.frames
        own = starts[self.clip.first + self.clip.frames] - starts[self.clip.first]
        return self.shard.stat().st_size - (starts[-1] - starts[0] - own) - others * _BLOCK_BYTES

    def batches(self) -> Iterator[pa.RecordBatch]:
        """Yield the record batch of each frame."""
        schema, messages, _ = _index(self.shard)
        for message in messages[self.clip.first : self.clip.first + self.clip.frames]:
            yield pa.ipc.read_record_batch(message, schema)


def whole_shard(parts: Sequence[Path | Span]) -> Path | None:
    """The shard that consists of exactly these clips, in this order; None if there is none."""
    head, frames = parts[0], 0
    if not isinstance(head, Span):
        return None
    for part in parts:
        if not isinstance(part, Span) or (part.shard, part.clip.first) != (head.shard, frames):
            return None
        frames += part.clip.frames
    return head.shard if frames == len(_index(head.shard)[1]) else None


@lru_cache(maxsize=8)
def _index(shard: Path) -> tuple[pa.Schema, list[pa.ipc.Message], list[int]]:
    """A shard's schema, its mapped batches, and the positions at which they begin and end."""
    source = pa.memory_map(str(shard))
    source.seek(MAGIC_BYTES)
    reader = pa.ipc.MessageReader.open_stream(source)
    schema = pa.ipc.read_schema(reader.read_next_message())
    messages, starts = [], [source.tell()]
    for message in reader:
        messages.append(message)
        starts.append(source.tell())
    return schema, messages, starts

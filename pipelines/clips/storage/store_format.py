"""The on-disk format of a clip store, shared by its reader and its writers.

A store is a folder with a Parquet manifest, one row per clip, and Arrow IPC files, one record batch
per frame. A file holds one or more whole clips. Columns hold raw array bytes, so reading a crop
touches only its own pages. The metadata of a column tells how to decode it:

============= =============================================================================
`dtype`       the NumPy type; `bool` arrays are packed, eight values per byte
`scale`       only for `int16` columns of real values: value = stored integer x scale
`compression` `zstd` if Arrow compresses the column; a frame is then always read whole
`predictor`   `differences` if 8-bit values are stored as differences, see `differences`
============= =============================================================================

The column `<name>.shape` holds the shape of every array, so each frame can have any number of
masks. The files depend on the data alone: they contain no time, host or path.
"""

from __future__ import annotations

import hashlib
import json
import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq

VERSION = 1
"""The version of the store format.

Later versions state it as `version` in the manifest's metadata. Version 1 does not, because adding
the key would change the hashes of stores, on which trainings depend.
"""
ABOUT = b"about"
"""The key of `Store.about` in the manifest's metadata."""

READ_OPTIONS = pa.ipc.IpcReadOptions(use_threads=False)
"""A frame has one large buffer, so threads would only add the time of waking them."""

Frame = Mapping[str, np.ndarray]
"""The arrays of one frame by column, e.g. `{"rgb": (H, W, 3) uint8}`."""


@dataclass(frozen=True)
class ClipAttributes:
    """The properties of a clip besides its arrays.

    `height` and `width` are those of its frames in pixels, also for priors of another size. `fps`
    is in frames per second. `source` is the clip's path in its corpus. `parameters` holds the drawn
    degradation or the provenance of a prior (JSON values).
    """

    split: str
    fps: float
    height: int
    width: int
    source: str = ""
    parameters: dict[str, Any] = field(default_factory=dict)


@dataclass(frozen=True)
class Clip:
    """A manifest row: a clip of `frames` frames, from record batch `first` of the shard `file`."""

    name: str
    frames: int
    attributes: ClipAttributes
    sha256: str
    file: str = ""
    first: int = 0


def differences(array: np.ndarray) -> np.ndarray:
    """Differences of 8-bit values along the first axis, then along the second, modulo 256.

    These are PNG's filters Up and Sub in sequence (W3C 2025, Sec. 9.2). They halve the compressed
    size.
    """
    for axis in range(min(2, array.ndim)):
        array = np.diff(array, axis=axis, prepend=np.zeros_like(array.take([0], axis)))
    return array


def sums(array: np.ndarray) -> np.ndarray:
    """Undo `differences` by cumulative sums along the first two axes, modulo 256."""
    for axis in range(min(2, array.ndim)):
        array = np.add.accumulate(array, axis=axis, dtype=np.uint8)
    return array


def stored_array(
    batch: pa.RecordBatch, column: str, metadata: Mapping[bytes, bytes]
) -> tuple[np.ndarray, tuple[int, ...]]:
    """One column of a frame's record batch, and its shape. Booleans stay packed.

    `metadata` is that of the column's field.
    """
    dtype = metadata[b"dtype"].decode()
    shape = tuple(batch.column(f"{column}.shape")[0].as_py())
    raw = batch.column(column).buffers()[2]
    if dtype == "bool":
        return np.frombuffer(raw, np.uint8, count=math.ceil(math.prod(shape) / 8)), shape
    array = np.frombuffer(raw, dtype, count=math.prod(shape)).reshape(shape)
    return sums(array) if b"predictor" in metadata else array, shape


def hash_array(
    digest: Any, column: str, dtype: str, raw: np.ndarray, shape: tuple[int, ...]
) -> None:
    """Add a `stored_array` to the running hash that becomes `Clip.sha256`."""
    digest.update(f"{column} {dtype} {shape}".encode())
    digest.update(raw.data)


def is_whole(reader: pa.ipc.RecordBatchFileReader, clip: Clip) -> bool:
    """Whether a clip's frames in an Arrow file have the SHA-256 that was recorded for them."""
    digest = hashlib.sha256()
    try:
        columns = {column.name: column.metadata for column in reader.schema if column.metadata}
        for index in range(clip.first, clip.first + clip.frames):
            batch = reader.get_batch(index)
            batch.validate(full=True)
            for name, metadata in columns.items():
                hash_array(
                    digest, name, metadata[b"dtype"].decode(), *stored_array(batch, name, metadata)
                )
    except MemoryError:
        raise
    except pa.ArrowException, OSError, ValueError, TypeError, LookupError:
        return False
    return digest.hexdigest() == clip.sha256


def write_manifest(clips: Sequence[Clip], about: Mapping[str, object], path: Path) -> None:
    """Write the Parquet manifest: one row per clip, and `about` (JSON values) as its metadata."""
    rows = [
        {
            "clip": clip.name,
            "frames": clip.frames,
            "height": clip.attributes.height,
            "width": clip.attributes.width,
            "fps": clip.attributes.fps,
            "split": clip.attributes.split,
            "source": clip.attributes.source,
            "sha256": clip.sha256,
            "file": clip.file,
            "first": clip.first,
            "parameters": json.dumps(clip.attributes.parameters, sort_keys=True),
        }
        for clip in clips
    ]
    text, integer = pa.string(), pa.int32()
    schema = pa.schema(
        [
            ("clip", text),
            ("frames", integer),
            ("height", integer),
            ("width", integer),
            ("fps", pa.float64()),
            ("split", text),
            ("source", text),
            ("sha256", text),
            ("file", text),
            ("first", integer),
            ("parameters", text),
        ],
        metadata={ABOUT: json.dumps(about, sort_keys=True)} if about else None,
    )
    columns = [arrow_array([row[column.name] for row in rows], column.type) for column in schema]
    pq.write_table(pa.Table.from_arrays(columns, schema=schema), path)


def arrow_array(values: Sequence[object], kind: pa.DataType) -> pa.Array:
    """Build an Arrow array of strings, int32 or float64, without nulls.

    It replaces `pa.array`, which imports pandas; that import takes longer than some stages.
    """
    if kind == pa.string():
        encoded = [str(value).encode() for value in values]
        buffers = [np.cumsum([0, *map(len, encoded)], dtype=np.int32).tobytes(), b"".join(encoded)]
    else:
        buffers = [
            np.array(values, {pa.int32(): np.int32, pa.float64(): np.float64}[kind]).tobytes()
        ]
    return pa.Array.from_buffers(kind, len(values), [None, *map(pa.py_buffer, buffers)])


def from_row(row: Mapping[str, Any]) -> Clip:
    """Convert a row of the manifest to a `Clip`."""
    attributes = ClipAttributes(
        row["split"],
        row["fps"],
        row["height"],
        row["width"],
        row["source"],
        json.loads(row["parameters"]),
    )
    return Clip(row["clip"], row["frames"], attributes, row["sha256"], row["file"], row["first"])

"""The clip store: frames, masks, flows and G-buffers in memory-mapped Arrow files.

This module reads stores. `storage/store_format.py` describes their format, and `storage/writer.py` writes
them.
"""

from __future__ import annotations

import json
import math
import platform
from collections.abc import Callable, Collection, Iterator, Mapping
from functools import lru_cache
from pathlib import Path
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq

from pipelines.clips.storage.store_format import (
    ABOUT,
    READ_OPTIONS,
    VERSION,
    Clip,
    ClipAttributes,
    Frame,
    from_row,
    is_whole,
    stored_array,
)
from pipelines.clips.storage.writer import SHARD_BYTES, ClipWriter, assemble, finished
from pipelines.support.disk import checks, files
from pipelines.support.errors import VSRError, check_version, unknown
from pipelines.support.layout import MANIFEST

__all__ = [
    "MANIFEST",
    "SHARD_BYTES",
    "VERSION",
    "Clip",
    "ClipAttributes",
    "ClipWriter",
    "Frame",
    "Store",
    "assemble",
    "finished",
]


_MAX_OPEN = 16
"""Maximum number of shards that a store keeps open when it reads local copies of remote files.

A copy can be deleted only once it is closed.
"""


class Store:
    """Reads a clip store.

    A store can be pickled and sent to other processes and nodes; each process maps the files
    itself, see `pipelines.support.disk.files`. A clip is compared with its SHA-256 before its first
    frame is returned, see `pipelines.support.disk.checks`.

    Args:
        path: the store's folder.
        without: the names of clips to treat as if the store lacked them.

    Raises:
        VSRError: the folder is not a store, is damaged, or is of a newer format.
    """

    def __init__(self, path: Path | str, without: Collection[str] = ()) -> None:
        self.path = Path(path)
        manifest = files.local(self.path / MANIFEST)
        if not manifest.is_file():
            raise VSRError(
                f"{self.path} is not a clip store (no {MANIFEST}): "
                f"run its stage, or `dvc pull {self.path}`."
            )
        table = _open(self.path / MANIFEST, _read_manifest, manifest)
        metadata = table.schema.metadata or {}
        check_version("clip store", self.path, json.loads(metadata.get(b"version", b"1")), VERSION)
        if without:
            table = table.filter([name not in without for name in table["clip"].to_pylist()])
        self._rows = _Rows(table)
        self.clips: Mapping[str, Clip] = self._rows
        self.about: dict[str, Any] = json.loads(metadata.get(ABOUT, b"{}"))
        self._readers: dict[str, pa.ipc.RecordBatchFileReader] = {}
        self._inodes: dict[str, int] = {}
        self._checked: set[str] = set()

    def __getstate__(self) -> dict[str, object]:
        return {**vars(self), "_readers": {}, "_checked": set()}

    def lengths(self) -> dict[str, int]:
        """The frame count of each clip, in manifest order. Unlike `clips`, it decodes no rows."""
        return self._rows.column("frames")

    def names(self, split: str | None = None) -> list[str]:
        """The names of all clips, or of those of a split, in manifest order. It decodes no rows."""
        return [name for name, own in self._rows.column("split").items() if split in (None, own)]

    def clip(self, name: str) -> Clip:
        """The manifest row of a clip.

        Raises:
            VSRError: there is no such clip.
        """
        try:
            return self.clips[name]
        except KeyError:
            raise unknown(f"clip of {self.path}", name, self.clips) from None

    def split(self, name: str) -> list[Clip]:
        """The clips of a split, in manifest order.

        Raises:
            VSRError: the store has no clip in that split.
        """
        if not self.clips:
            raise VSRError(
                f"{self.path} has no clips, because its corpus provides none: "
                "choose another corpus."
            )
        clips = [self.clips[clip] for clip in self.names(name)]
        if not clips:
            raise unknown(
                f"split of {self.path}",
                name,
                {clip.attributes.split for clip in self.clips.values()},
            )
        return clips

    def frame(self, clip: str, index: int, column: str = "rgb") -> np.ndarray:
        """Read the array in one column of one frame.

        Plain columns are read-only views of the file, without a copy. Packed and compressed columns
        are decoded in every call.

        Returns:
            `rgb`: (H, W, 3) uint8. Columns with a scale are float32, packed columns are bool.
        """
        # Views are not cached. Each would be a small allocation between training batches that keeps
        # the C library from reusing their memory: on 20,000 frames that costs 4 MB per step.
        return self._decode(self._map(clip, index, column), clip, column)

    def read(
        self, clip: str, start: int = 0, stop: int | None = None, column: str = "rgb"
    ) -> np.ndarray:
        """Read frames `start` to `stop` (exclusive) of a clip, stacked to (T, ...); see `frame`."""
        frames = self.clip(clip).frames
        return np.stack(
            [
                self.frame(clip, index, column)
                for index in range(*slice(start, stop).indices(frames))
            ]
        )

    def frames(self, clip: str, column: str = "rgb") -> Iterator[np.ndarray]:
        """Yield all frames of a clip; see `frame`."""
        for index in range(self.clip(clip).frames):
            yield self.frame(clip, index, column)

    def columns(self, clip: str) -> list[str]:
        """The names of a clip's columns."""
        return [
            name
            for name in self._reader(self.clip(clip).file).schema.names
            if not name.endswith(".shape")
        ]

    def scale(self, clip: str, column: str) -> float | None:
        """The quantisation step of a column that stores real values as int16; None for others.

        The maximum error of such a column is half a step.
        """
        scale = self._metadata(clip, column).get(b"scale")
        return float(scale) if scale else None

    def _check(self, clip: Clip) -> None:
        if clip.name in self._checked:
            return
        path = self.path / clip.file
        reader = self._reader(clip.file)
        # The inode tells a repaired file from the damaged one, which this process may still map.
        key = f"{path} {self._inodes[clip.file]} {clip.first} {clip.sha256}"
        if not checks.passes(key, lambda: is_whole(reader, clip)):
            repaired = checks.repair(path)
            self._readers.pop(clip.file, None)
            if not (repaired and is_whole(self._reader(clip.file), clip)):
                raise VSRError(f"clip {clip.name!r} in {path} is damaged: {checks.REMEDY}")
        self._checked.add(clip.name)

    def _reader(self, file: str) -> pa.ipc.RecordBatchFileReader:
        if (reader := self._readers.get(file)) is None:
            reader, self._inodes[file] = _open(self.path / file, _map_shard)
            self._readers[file] = reader
            if files.is_remote() and len(self._readers) > _MAX_OPEN:
                del self._readers[next(iter(self._readers))]
        return reader

    def _metadata(self, clip: str, column: str) -> dict[bytes, bytes]:
        if column not in self.columns(clip):
            raise unknown(f"column of {self.path}", column, self.columns(clip))
        return dict(self._reader(self.clip(clip).file).schema.field(column).metadata)

    def _map(self, clip: str, index: int, column: str) -> np.ndarray:
        row = self.clip(clip)
        if not 0 <= index < row.frames:
            raise VSRError(
                f"clip {clip!r} of {self.path} has no frame {index}: it has {row.frames}."
            )
        self._check(row)
        metadata = self._metadata(clip, column)
        batch = self._reader(row.file).get_batch(row.first + index)
        array, shape = stored_array(batch, column, metadata)
        if metadata[b"dtype"] == b"bool":
            return np.unpackbits(array, count=math.prod(shape)).astype(bool).reshape(shape)
        return array

    def _decode(self, view: np.ndarray, clip: str, column: str) -> np.ndarray:
        if view.dtype != np.int16:
            return view
        scale = self.scale(clip, column)
        return view if scale is None else view.astype(np.float32) * np.float32(scale)


class _Rows(Mapping[str, Clip]):
    """The rows of a manifest by clip name, in order.

    Rows are decoded on demand in blocks, because there may be a million.
    """

    _BLOCK = 256

    def __init__(self, table: pa.Table) -> None:
        self._table = table
        self._indices = {name: index for index, name in enumerate(table["clip"].to_pylist())}
        self._cached_block = lru_cache(maxsize=64)(self._block)

    def __reduce__(self) -> tuple[type[_Rows], tuple[pa.Table]]:
        return _Rows, (self._table,)

    def __getitem__(self, name: str) -> Clip:
        index = self._indices[name]
        return self._cached_block(index // self._BLOCK)[index % self._BLOCK]

    def __contains__(self, name: object) -> bool:
        return name in self._indices

    def __iter__(self) -> Iterator[str]:
        return iter(self._indices)

    def __len__(self) -> int:
        return len(self._indices)

    def column(self, name: str) -> dict[str, Any]:
        return dict(zip(self._indices, self._table[name].to_pylist(), strict=True))

    def _block(self, number: int) -> list[Clip]:
        return [
            from_row(row)
            for row in self._table.slice(number * self._BLOCK, self._BLOCK).to_pylist()
        ]


def _read_manifest(path: Path) -> pa.Table:
    with pq.ParquetFile(path) as file:  # `pq.read_table` would import pandas
        return file.read()


def _map_shard(path: Path) -> tuple[pa.ipc.RecordBatchFileReader, int]:
    """A reader of an Arrow file, and the file's inode."""
    inode = path.stat().st_ino
    return pa.ipc.open_file(pa.memory_map(str(path)), options=READ_OPTIONS), inode


def _open[T](
    path: Path, read: Callable[[Path], T], local: Path | None = None, repair: bool = True
) -> T:
    """Read a file of a store, once more if it is damaged and can be repaired."""
    local = local or files.local(path)
    try:
        return read(local)
    except (pa.ArrowException, OSError) as error:
        if repair and checks.repair(path):
            return _open(path, read, repair=False)
        if local != path:
            raise VSRError(
                f"the copy of {path} on {platform.node()} cannot be read ({error}): "
                f"remove {local.parent} there and run the command again."
            ) from error
        raise VSRError(f"{path} cannot be read ({error}): {checks.REMEDY}") from error

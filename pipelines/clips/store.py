"""The clip store: frames, masks, flows and G-buffers in memory-mapped Arrow files.

A store is a folder with a Parquet manifest, one row per clip, and Arrow IPC files, one record batch per frame. A file holds one
or more whole clips. Columns hold raw array bytes, so reading a crop touches only its own pages. The metadata of a column tells
how to decode it:

============= =============================================================================
`dtype`       the NumPy type; `bool` arrays are packed, eight values per byte
`scale`       only for `int16` columns of real values: value = stored integer x scale
`compression` `zstd` if Arrow compresses the column; a frame is then always read whole
`predictor`   `differences` if 8-bit values are stored as differences, see `_differences`
============= =============================================================================

The column `<name>.shape` holds the shape of every array, so each frame can have any number of masks. The files depend on the data
alone: they contain no time, host or path.
"""

from __future__ import annotations

import contextlib
import hashlib
import json
import os
import platform
import shutil
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, field
from functools import lru_cache
from pathlib import Path
from types import TracebackType
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq

from pipelines.support import files
from pipelines.support.atomic import atomic_folder, file_name, write
from pipelines.support.errors import VSRError, check_version, unknown

MANIFEST = "manifest.parquet"
VERSION = 1
"""Of the format. Later ones state it as `version` in the manifest's metadata. This one does not: trainings depend on the hashes of stores."""
SHARD_BYTES = 256 * 2**20
"""Maximum size of a shard (one Arrow file) that holds more than one clip."""

_MAX_OPEN = 16
"""Maximum number of shards that a store keeps open if they are local copies. Closed copies can be deleted."""

_ABOUT = b"about"
_CODEC, _LEVEL = "zstd", 1  # higher levels save 10% and take several times as long

Frame = Mapping[str, np.ndarray]
"""The arrays of one frame by column, e.g. `{"rgb": (H, W, 3) uint8}`."""


@dataclass(frozen=True)
class ClipAttributes:
    """The properties of a clip besides its arrays.

    `height` and `width` are those of its frames in pixels, also for priors of another size. `fps` is in frames per second.
    `source` is the clip's path in its corpus. `parameters` holds the drawn degradation or the provenance of a prior (JSON
    values).
    """

    split: str
    fps: float
    height: int
    width: int
    source: str = ""
    parameters: dict[str, Any] = field(default_factory=dict)


@dataclass(frozen=True)
class Clip:
    """A row of the manifest: a clip of `frames` frames that begins at batch `first` of the shard `file`."""

    name: str
    frames: int
    attributes: ClipAttributes
    sha256: str
    file: str = ""
    first: int = 0


class ClipWriter:
    """Writes one clip to `<folder>/<clip>.arrow`, and its manifest row beside it.

    The files appear when `finish` is called. If the context ends without it, the partial file is removed.

    Args:
        folder: collects finished clips until `assemble`.
        name: the clip's name; any text, quoted for the file system.
        scales: for columns of real values, the step of their `int16` representation.
        compress: compress frames without loss; for clips that are read in whole frames, not in crops.
    """

    def __init__(self, folder: Path, name: str, scales: Mapping[str, float] | None = None, *, compress: bool = False) -> None:
        folder.mkdir(parents=True, exist_ok=True)
        self.name = name
        self.path = part_path(folder, name)
        self.frames = 0
        self._scales = dict(scales or {})
        self._compress = compress
        self._partial = self.path.with_suffix(".partial")
        self._hash = hashlib.sha256()
        self._schema: pa.Schema | None = None
        self._writer: pa.ipc.RecordBatchFileWriter | None = None

    def __enter__(self) -> ClipWriter:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        self.discard()

    def append(self, frame: Frame) -> None:
        """Add one frame. All frames must have the same columns and types; shapes may differ.

        Raises:
            VSRError: a value exceeds the `int16` range of its column.
        """
        encoded = {name: self._encode(name, array) for name, array in frame.items()}
        if self._writer is None:
            self._schema = pa.schema(
                [
                    item
                    for name, (_, dtype, _) in encoded.items()
                    for item in (
                        pa.field(name, pa.binary(), metadata=self._metadata(name, dtype)),
                        pa.field(f"{name}.shape", pa.list_(pa.int32())),
                    )
                ]
            )
            self._writer = _new_file(self._partial, self._schema)
        columns = []
        for name, (raw, dtype, shape) in encoded.items():
            self._hash.update(f"{name} {dtype} {shape}".encode())
            self._hash.update(raw.data)
            stored = _differences(raw) if self._predicted(dtype) else raw
            columns += [_binary(stored), pa.array([list(shape)], pa.list_(pa.int32()))]
        self._writer.write_batch(pa.record_batch(columns, schema=self._schema))
        self.frames += 1

    def finish(self, attributes: ClipAttributes) -> Clip:
        """Complete the clip and make it visible.

        Raises:
            VSRError: the clip has no frames.
        """
        if self._writer is None:
            raise VSRError(f"clip {self.name!r} has no frames: leave it out with `exclude` in its corpus.")
        self._writer.close()
        self._writer = None
        clip = Clip(self.name, self.frames, attributes, self._hash.hexdigest())
        os.replace(self._partial, self.path)
        write(self.path.with_suffix(".json"), json.dumps(asdict(clip), sort_keys=True).encode())
        return clip

    def discard(self) -> None:
        """Remove the partial file, if there is one."""
        if self._writer is not None:
            with contextlib.suppress(OSError):
                self._writer.close()
            self._writer = None
        self._partial.unlink(missing_ok=True)

    def _metadata(self, name: str, dtype: str) -> dict[str, str]:
        metadata = {"dtype": dtype}
        if name in self._scales:
            metadata["scale"] = repr(self._scales[name])
        if self._compress:
            metadata["compression"] = _CODEC
        if self._predicted(dtype):
            metadata["predictor"] = "differences"
        return metadata

    def _predicted(self, dtype: str) -> bool:
        return self._compress and dtype == "u1"

    def _encode(self, name: str, array: np.ndarray) -> tuple[np.ndarray, str, tuple[int, ...]]:
        shape = array.shape
        if name in self._scales:
            steps = np.rint(array / self._scales[name])
            if not np.all(np.abs(steps) <= 32767):
                limit = 32767 * self._scales[name]
                raise VSRError(
                    f"clip {self.name!r} frame {self.frames}: {name} is not within ±{limit:g}, its column's range: "
                    "use smaller frames, or leave the clip out."
                )
            array = steps.astype("<i2")
        if array.dtype == np.bool_:
            return np.packbits(array), "bool", shape
        return np.ascontiguousarray(array), array.dtype.str.replace("|", ""), shape


def part_path(folder: Path, name: str) -> Path:
    """The path of a finished clip, for any name inside `folder`."""
    return folder / f"{file_name(name)}.arrow"


def finished(folder: Path, name: str) -> Clip | None:
    """The clip's manifest row if `ClipWriter` has finished it; otherwise None."""
    row = part_path(folder, name).with_suffix(".json")
    return _clip(json.loads(row.read_text())) if row.exists() else None


def assemble(folder: Path, names: Sequence[str], out: Path, about: Mapping[str, Any] | None = None) -> None:
    """Join finished clips to a store, which appears only when it is complete.

    Args:
        folder: the folder that `ClipWriter` wrote to; the clips stay there.
        names: the clips, in the order of the manifest; an empty store is valid.
        out: the store; an existing one is replaced.
        about: properties of the whole store (JSON values), kept in the manifest as `Store.about`.
    """
    clips: list[Clip] = []
    with atomic_folder(out) as building:
        for index, shard in enumerate(_shards(folder, names)):
            file = f"clips-{index:05d}.arrow"
            paths = [part_path(folder, clip.name) for clip in shard]
            if len(paths) == 1:
                _link(paths[0], building / file)
            else:
                _concatenate(paths, building / file)
            first = 0
            for clip in shard:
                clips.append(Clip(clip.name, clip.frames, clip.attributes, clip.sha256, file, first))
                first += clip.frames
        _write_manifest(clips, about or {}, building / MANIFEST)


class Store:
    """Reads a clip store.

    A store can be pickled and sent to other processes and nodes; each process maps the files itself, see `pipelines.support.files`.

    Args:
        path: the store's folder.

    Raises:
        VSRError: the folder is not a store, is damaged, or is of a newer format.
    """

    def __init__(self, path: Path | str) -> None:
        self.path = Path(path)
        manifest = files.local(self.path / MANIFEST)
        if not manifest.is_file():
            raise VSRError(f"{self.path} is not a clip store (no {MANIFEST}): run its stage, or `dvc pull {self.path}`.")
        try:
            table = pq.read_table(manifest)
        except (pa.ArrowException, OSError) as error:
            raise _damaged(self.path / MANIFEST, manifest, error) from error
        metadata = table.schema.metadata or {}
        check_version("clip store", self.path, json.loads(metadata.get(b"version", b"1")), VERSION)
        self.clips: Mapping[str, Clip] = _Rows(table)
        self.about: dict[str, Any] = json.loads(metadata.get(_ABOUT, b"{}"))
        self._readers: dict[str, pa.ipc.RecordBatchFileReader] = {}
        self._views: dict[tuple[str, int, str], np.ndarray] = {}

    def __getstate__(self) -> dict[str, Any]:
        return {"path": self.path, "clips": self.clips, "about": self.about, "_readers": {}, "_views": {}}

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
            raise VSRError(f"{self.path} has no clips, because its corpus provides none: choose another corpus.")
        clips = [clip for clip in self.clips.values() if clip.attributes.split == name]
        if not clips:
            raise unknown(f"split of {self.path}", name, {clip.attributes.split for clip in self.clips.values()})
        return clips

    def frame(self, clip: str, index: int, column: str = "rgb") -> np.ndarray:
        """One array of a frame.

        Plain columns are read-only views of the file, without a copy. Packed and compressed columns are decoded in every call.

        Returns:
            `rgb`: (H, W, 3) uint8. Columns with a scale are float32, packed columns are bool.
        """
        key = (clip, index, column)
        view = self._views.get(key)
        if view is None:
            view = self._map(clip, index, column)
            if view.dtype == np.bool_ or b"compression" in self._metadata(clip, column):  # a copy, too large to keep
                return self._decode(view, clip, column)
            self._views[key] = view
        return self._decode(view, clip, column)

    def read(self, clip: str, start: int = 0, stop: int | None = None, column: str = "rgb") -> np.ndarray:
        """Frames `start` to `stop` of a clip, stacked to (T, ...); see `frame`."""
        frames = self.clip(clip).frames
        return np.stack([self.frame(clip, index, column) for index in range(*slice(start, stop).indices(frames))])

    def frames(self, clip: str, column: str = "rgb") -> Iterator[np.ndarray]:
        """Yield all frames of a clip; see `frame`."""
        for index in range(self.clip(clip).frames):
            yield self.frame(clip, index, column)

    def columns(self, clip: str) -> list[str]:
        """The names of a clip's columns."""
        return [name for name in self._reader(self.clip(clip).file).schema.names if not name.endswith(".shape")]

    def scale(self, clip: str, column: str) -> float | None:
        """The step of a column of scaled integers, whose maximum error is half a step; None for other columns."""
        scale = self._metadata(clip, column).get(b"scale")
        return float(scale) if scale else None

    def _reader(self, file: str) -> pa.ipc.RecordBatchFileReader:
        if file not in self._readers:
            here = files.local(self.path / file)
            try:
                self._readers[file] = pa.ipc.open_file(pa.memory_map(str(here)))
            except (pa.ArrowException, OSError) as error:
                raise _damaged(self.path / file, here, error) from error
            if files.is_remote() and len(self._readers) > _MAX_OPEN:
                self._close(next(iter(self._readers)))
        return self._readers[file]

    def _close(self, file: str) -> None:
        del self._readers[file]
        self._views = {key: view for key, view in self._views.items() if self.clips[key[0]].file != file}

    def _metadata(self, clip: str, column: str) -> dict[bytes, bytes]:
        if column not in self.columns(clip):
            raise unknown(f"column of {self.path}", column, self.columns(clip))
        return dict(self._reader(self.clip(clip).file).schema.field(column).metadata)

    def _map(self, clip: str, index: int, column: str) -> np.ndarray:
        row = self.clip(clip)
        if not 0 <= index < row.frames:
            raise VSRError(f"clip {clip!r} of {self.path} has no frame {index}: it has {row.frames}.")
        metadata = self._metadata(clip, column)
        dtype = metadata[b"dtype"].decode()
        batch = self._reader(row.file).get_batch(row.first + index)
        shape = batch.column(f"{column}.shape")[0].as_py()
        raw = batch.column(column).buffers()[2]
        if dtype == "bool":
            count = int(np.prod(shape, dtype=np.int64))
            return np.unpackbits(np.frombuffer(raw, np.uint8), count=count).astype(bool).reshape(shape)
        array = np.frombuffer(raw, dtype, count=int(np.prod(shape, dtype=np.int64))).reshape(shape)
        return _sums(array) if b"predictor" in metadata else array

    def _decode(self, view: np.ndarray, clip: str, column: str) -> np.ndarray:
        if view.dtype != np.int16:
            return view
        scale = self.scale(clip, column)
        return view if scale is None else view.astype(np.float32) * np.float32(scale)


class _Rows(Mapping[str, Clip]):
    """The rows of a manifest by clip name, in order. Rows are decoded on demand in blocks, because there may be a million."""

    _BLOCK = 256

    def __init__(self, table: pa.Table) -> None:
        self._table = table
        self._indices = {name: index for index, name in enumerate(table["clip"].to_pylist())}
        self._cached_block = lru_cache(maxsize=64)(self._block)

    def __reduce__(self) -> tuple[Any, ...]:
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

    def _block(self, number: int) -> list[Clip]:
        return [_from_row(row) for row in self._table.slice(number * self._BLOCK, self._BLOCK).to_pylist()]


def _damaged(path: Path, here: Path, error: Exception) -> VSRError:
    if here != path:
        return VSRError(
            f"the copy of {path} on {platform.node()} cannot be read ({error}): remove {here.parent} there and run the command again."
        )
    return VSRError(f"{path} cannot be read ({error}): remove {path.parent} and run its stage again.")


def _differences(array: np.ndarray) -> np.ndarray:
    """Differences of 8-bit values along the first axis, then along the second, modulo 256.

    These are PNG's filters Up and Sub in sequence (W3C 2025, Sec. 9.2). They halve the compressed size.
    """
    for axis in range(min(2, array.ndim)):
        array = np.diff(array, axis=axis, prepend=np.zeros_like(array.take([0], axis)))
    return array


def _sums(differences: np.ndarray) -> np.ndarray:
    """The inverse of `_differences`."""
    for axis in range(min(2, differences.ndim)):
        differences = np.add.accumulate(differences, axis=axis, dtype=np.uint8)
    return differences


def _new_file(path: Path, schema: pa.Schema) -> pa.ipc.RecordBatchFileWriter:
    """Open an Arrow file for writing, compressed if the metadata of a column says so."""
    compressed = any(b"compression" in (field.metadata or {}) for field in schema)
    options = pa.ipc.IpcWriteOptions(compression=pa.Codec(_CODEC, _LEVEL) if compressed else None)
    return pa.ipc.new_file(path, schema, options=options)


def _binary(raw: np.ndarray) -> pa.Array:
    """A binary Arrow array with one value, which shares the memory of `raw`."""
    offsets = np.array([0, raw.nbytes], np.int32)
    return pa.Array.from_buffers(pa.binary(), 1, [None, pa.py_buffer(offsets), pa.py_buffer(raw)])


def _shards(folder: Path, names: Iterable[str]) -> Iterator[list[Clip]]:
    """Group clips into shards: by size, and by schema, since an Arrow file has only one."""
    shard: list[Clip] = []
    size = 0
    for name in names:
        clip = finished(folder, name)
        if clip is None:
            raise VSRError(f"clip {name!r} is not finished in {folder}: run the stage again.")
        bytes_ = part_path(folder, name).stat().st_size
        if shard and (size + bytes_ > SHARD_BYTES or _schema(folder, name) != _schema(folder, shard[0].name)):
            yield shard
            shard, size = [], 0
        shard.append(clip)
        size += bytes_
    if shard:
        yield shard


def _schema(folder: Path, name: str) -> pa.Schema:
    with pa.memory_map(str(part_path(folder, name))) as source:
        return pa.ipc.open_file(source).schema


def _link(source: Path, target: Path) -> None:
    try:
        os.link(source, target)
    except OSError:  # on another file system, or on one without hard links
        shutil.copyfile(source, target)


def _concatenate(paths: Sequence[Path], target: Path) -> None:
    with pa.memory_map(str(paths[0])) as first:
        schema = pa.ipc.open_file(first).schema
    with _new_file(target, schema) as writer:
        for path in paths:  # one open file at a time, because there may be thousands of small clips
            with pa.memory_map(str(path)) as source:
                reader = pa.ipc.open_file(source)
                for index in range(reader.num_record_batches):
                    writer.write_batch(reader.get_batch(index))


def _write_manifest(clips: Sequence[Clip], about: Mapping[str, Any], path: Path) -> None:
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
        metadata={_ABOUT: json.dumps(about, sort_keys=True)} if about else None,
    )
    pq.write_table(pa.Table.from_pylist(rows, schema=schema), path)


def _from_row(row: Mapping[str, Any]) -> Clip:
    attributes = ClipAttributes(
        row["split"], row["fps"], row["height"], row["width"], row["source"], json.loads(row["parameters"])
    )
    return Clip(row["clip"], row["frames"], attributes, row["sha256"], row["file"], row["first"])


def _clip(saved: Mapping[str, Any]) -> Clip:
    return Clip(**{**saved, "attributes": ClipAttributes(**saved["attributes"])})

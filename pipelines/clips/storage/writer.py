"""Writes clip stores: first one file per clip, then shards of these files and a manifest."""

from __future__ import annotations

import contextlib
import hashlib
import json
import os
import shutil
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import lru_cache
from itertools import groupby
from pathlib import Path
from types import TracebackType

import numpy as np
import pyarrow as pa

from pipelines.clips.storage import sharding
from pipelines.clips.storage.spans import MAGIC_BYTES, Span, whole_shard
from pipelines.clips.storage.store_format import (
    READ_OPTIONS,
    Clip,
    ClipAttributes,
    Frame,
    arrow_array,
    differences,
    hash_array,
    is_whole,
    write_manifest,
)
from pipelines.support.disk.atomic import atomic_folder, file_name, write
from pipelines.support.errors import VSRError
from pipelines.support.layout import MANIFEST

SHARD_BYTES = 256 * 2**20
"""Maximum size of a shard (one Arrow file) that holds more than one clip."""

_CODEC, _LEVEL = "zstd", 1  # higher levels save 10% and take several times as long

Shards = Mapping[Path, Sequence[Path | Span]]
"""Maps each shard to be written to the files of its clips, in order."""


class ClipWriter:
    """Writes one clip to `<folder>/<clip>.arrow`, and its manifest row beside it.

    The files appear when `finish` is called. If the context ends without it, the partial file is
    removed.

    Args:
        folder: collects finished clips until `assemble`.
        name: the clip's name; any text, quoted for the file system.
        scales: for columns of real values, the quantisation step of their `int16` representation.
        compress: compress frames without loss; for clips that are read in whole frames, not in
            crops.
    """

    def __init__(
        self,
        folder: Path,
        name: str,
        scales: Mapping[str, float] | None = None,
        *,
        compress: bool = False,
    ) -> None:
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

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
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
            hash_array(self._hash, name, dtype, raw, shape)
            stored = differences(raw) if self._is_predicted(dtype) else raw
            columns += [_binary(stored), _shape(shape)]
        self._writer.write_batch(pa.record_batch(columns, schema=self._schema))
        self.frames += 1

    def finish(self, attributes: ClipAttributes) -> Clip:
        """Complete the clip and make it visible.

        Raises:
            VSRError: the clip has no frames.
        """
        if self._writer is None:
            raise VSRError(
                f"clip {self.name!r} has no frames: leave it out with `exclude` in its corpus."
            )
        self._writer.close()
        self._writer = None
        clip = Clip(self.name, self.frames, attributes, self._hash.hexdigest())
        os.replace(self._partial, self.path)
        _write_row(self.path, clip)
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
        if self._is_predicted(dtype):
            metadata["predictor"] = "differences"
        return metadata

    def _is_predicted(self, dtype: str) -> bool:
        return self._compress and dtype == "u1"

    def _encode(self, name: str, array: np.ndarray) -> tuple[np.ndarray, str, tuple[int, ...]]:
        shape = array.shape
        if name in self._scales:
            steps = np.rint(array / self._scales[name])
            if not np.all(np.abs(steps) <= 32767):
                limit = 32767 * self._scales[name]
                raise VSRError(
                    f"clip {self.name!r} frame {self.frames}: "
                    f"{name} is not within ±{limit:g}, its column's range: "
                    "use smaller frames, or leave the clip out."
                )
            array = steps.astype("<i2")
        if array.dtype == np.bool_:
            return np.packbits(array), "bool", shape
        return np.ascontiguousarray(array), array.dtype.str.replace("|", ""), shape


def part_path(folder: Path, name: str) -> Path:
    """The path of a clip's Arrow file in `folder`. The name is escaped, so it stays inside."""
    return folder / f"{file_name(name)}.arrow"


def is_finished(folder: Path, name: str) -> bool:
    """Whether `ClipWriter` has finished the clip."""
    return part_path(folder, name).with_suffix(".json").exists()


def finished(folder: Path, name: str) -> Clip | None:
    """The clip's manifest row if `ClipWriter` has finished it; otherwise None."""
    try:
        saved = json.loads(part_path(folder, name).with_suffix(".json").read_bytes())
    except FileNotFoundError:
        return None
    return Clip(**{**saved, "attributes": ClipAttributes(**saved["attributes"])})


def is_damaged(folder: Path, name: str) -> bool:
    """Whether a finished clip differs from its SHA-256, or cannot be read."""
    try:
        if (clip := finished(folder, name)) is None:
            return False
        with pa.memory_map(str(part_path(folder, name))) as source:
            return not is_whole(pa.ipc.open_file(source, options=READ_OPTIONS), clip)
    except pa.ArrowException, OSError, ValueError:
        return True


def forget(folder: Path, name: str) -> None:
    """Make a clip count as unfinished."""
    part_path(folder, name).with_suffix(".json").unlink(missing_ok=True)


def _write_row(part: Path, clip: Clip) -> None:
    # A sync costs more than a small clip. A stage that resumes asks `is_damaged` instead.
    row = json.dumps(clip, default=vars, sort_keys=True)
    write(part.with_suffix(".json"), row.encode(), durable=False)


def move(source: Path, target: Path, name: str) -> None:
    """Move a finished clip to another folder of the same file system.

    Its manifest row (the JSON file) is moved last, since that marks the clip as finished.
    """
    stem = file_name(name)
    for file in (f"{stem}.arrow", f"{stem}.json"):
        os.replace(os.path.join(source, file), os.path.join(target, file))


def join(shards: Shards) -> None:
    """Write each shard by concatenating the Arrow files of its clips."""
    for target, paths in shards.items():
        with _new_file(target, _schema(paths[0])) as writer:
            # Open one file at a time, because there may be thousands of small clips.
            for path in paths:
                with (
                    contextlib.nullcontext(path.batches())
                    if isinstance(path, Span)
                    else _batches(path) as reader
                ):
                    for batch in reader:
                        writer.write_batch(batch)


def assemble(
    folder: Path,
    names: Sequence[str],
    out: Path,
    about: Mapping[str, object] | None = None,
    *,
    join: Callable[[Shards], None] = join,
    reused: Mapping[str, Span] | None = None,
) -> None:
    """Join finished clips to a store, which appears only when it is complete.

    Args:
        folder: the folder that `ClipWriter` wrote to; the clips stay there.
        names: the clips, in the order of the manifest; an empty store is valid.
        out: the store; an existing one is replaced.
        about: properties of the whole store (JSON values), kept in the manifest as `Store.about`.
        join: writes the shards that have several clips.
        reused: those of the clips that are in other stores instead of in `folder`.

    Raises:
        VSRError: a clip is not finished.
    """
    clips: list[Clip] = []
    shards: dict[Path, list[Path | Span]] = {}
    with atomic_folder(out) as building:
        for index, shard in enumerate(_shards(folder, names, reused or {})):
            file = f"clips-{index:05d}.arrow"
            paths = [path for _, path in shard]
            if len(paths) == 1 and isinstance(paths[0], Path):
                _link(paths[0], building / file)
            elif unchanged := whole_shard(paths):
                _link(unchanged, building / file)
            else:
                shards[building / file] = paths
            first = 0
            for clip, _ in shard:
                clips.append(replace(clip, file=file, first=first))
                first += clip.frames
        join(shards)
        write_manifest(clips, about or {}, building / MANIFEST)


def _new_file(path: Path, schema: pa.Schema) -> pa.ipc.RecordBatchFileWriter:
    """Open an Arrow file for writing, compressed if the metadata of a column says so."""
    compressed = any(b"compression" in (field.metadata or {}) for field in schema)
    options = pa.ipc.IpcWriteOptions(
        compression=pa.Codec(_CODEC, _LEVEL) if compressed else None, use_threads=False
    )
    return pa.ipc.new_file(path, schema, options=options)


def _binary(raw: np.ndarray) -> pa.Array:
    """A binary Arrow array with one value, which shares the memory of `raw`."""
    offsets = np.array([0, raw.nbytes], np.int32)
    return pa.Array.from_buffers(pa.binary(), 1, [None, pa.py_buffer(offsets), pa.py_buffer(raw)])


@lru_cache(maxsize=64)
def _shape(shape: tuple[int, ...]) -> pa.Array:
    """An Arrow array whose one value is the list `shape`."""
    return pa.ListArray.from_arrays(
        arrow_array([0, len(shape)], pa.int32()), arrow_array(shape, pa.int32())
    )


def _shards(
    folder: Path, names: Iterable[str], reused: Mapping[str, Span]
) -> Iterator[list[tuple[Clip, Path | Span]]]:
    """Group finished clips and their files into shards; see `sharding.divide`.

    A change of schema also starts a new shard, since an Arrow file has only one.
    """
    parts: list[tuple[Clip, Path | Span]] = []
    for name in names:
        clip = reused[name].clip if name in reused else finished(folder, name)
        if clip is None:
            raise VSRError(f"clip {name!r} is not finished in {folder}: run the stage again.")
        parts.append((clip, reused.get(name) or part_path(folder, name)))
    for _, of_schema in groupby(parts, lambda part: _schema(part[1])):
        alike = list(of_schema)
        sizes = [path.size if isinstance(path, Span) else path.stat().st_size for _, path in alike]
        for shard in sharding.divide([clip.name for clip, _ in alike], sizes, SHARD_BYTES):
            yield alike[shard.start : shard.stop]


def _schema(path: Path | Span) -> pa.Schema:
    if isinstance(path, Span):
        return path.schema
    with _batches(path) as reader:
        return reader.schema


@contextlib.contextmanager
def _batches(path: Path) -> Iterator[pa.ipc.RecordBatchStreamReader]:
    """Read an Arrow file as the stream that it contains. `open_file` would wait for another thread."""
    with pa.memory_map(str(path)) as source:
        source.seek(MAGIC_BYTES)
        yield pa.ipc.open_stream(source, options=READ_OPTIONS)


def _link(source: Path, target: Path) -> None:
    try:
        os.link(source, target)
    except OSError:  # on another file system, or on one without hard links
        shutil.copyfile(source, target)

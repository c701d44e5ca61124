"""Reads what the files behind DVC's hashes hold, as far as a key depends on it.

DVC's hash of a store changes with any of its clips, and that of a network with its name. Here a
store is its clips, and a network is its weights. If a file is not available, as in a clone without
DVC's cache, its hash stands for its content. That can only prevent a reuse, never cause one.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import cache
from typing import Any, NamedTuple

import pyarrow as pa
import pyarrow.parquet as pq

from pipelines.clips.captions import stored
from pipelines.graph.run import Run
from pipelines.support.disk import digests
from pipelines.support.layout import MANIFEST
from pipelines.training.saved_network import RECORD, Record


class StoredClip(NamedTuple):
    """A clip of a store: its split, and a digest of its frames and attributes.

    `without_fps` is that digest without the frame rate; "" if the clip is not stored yet.
    """

    split: str
    digest: str
    without_fps: str = ""


Clips = Mapping[str, StoredClip]
"""The clips of a store by name, in the store's order."""

Content = Clips | str
"""What a stage reads of one input: clips, or a digest of anything else."""


def combined(contents: Sequence[Content]) -> Content:
    """The stores of one corpus as one content: each clip that all have, with all of its digests.

    A single store stays as it is. If the clips of one are not known, the result is a single digest.
    """
    if len(contents) == 1:
        return contents[0]
    stores = [each for each in contents if not isinstance(each, str)]
    if len(stores) < len(contents):
        return digests.of_text(json.dumps(contents))
    clips = {}
    for name, clip in stores[0].items():
        if all(name in store for store in stores):
            of_each = [store[name].digest for store in stores]
            without_fps = [store[name].without_fps for store in stores]
            clips[name] = StoredClip(
                clip.split,
                digests.of_text(json.dumps(of_each)),
                digests.of_text(json.dumps(without_fps)) if all(without_fps) else "",
            )
    return clips


class Contents:
    """The contents of a workspace's past and planned files, by their hashes. Each is read once.

    Args:
        read: returns the bytes of the file with an MD5, or None if they are not available.
        runs_with_output: yields the finished runs that have an output with a given path or hash.
        download: like `read`, for a file of data that `read` does not find.
        tensors: returns a digest of the tensors in the safetensors file with an MD5. By default it
            is that MD5.
    """

    def __init__(
        self,
        read: Callable[[str], bytes | None],
        runs_with_output: Callable[[str], Iterable[Run]],
        download: Callable[[str], bytes | None] | None = None,
        tensors: Callable[[str], str] = str,
    ) -> None:
        self._tensors = cache(tensors)
        self._read_stored = cache(read)
        self._download = cache(download) if download else None
        self._runs_with_output = runs_with_output
        self._added: dict[str, bytes] = {}
        self.seen: dict[str, bytes] = {}
        """The files that `read` has returned so far, by MD5."""
        self._planned: set[str] = set()
        self._clips: dict[str, Clips | None] = {}
        self._captions: dict[str, Content] = {}
        self._makers: dict[str, Run | None] = {}

    def add(self, content: bytes) -> str:
        """Keep a file's bytes in memory, so that `read` finds them, and return their MD5.

        This is for files that DVC's cache may lack, such as a fingerprint that was just computed.
        """
        md5 = digests.md5(content)
        self._added[md5] = content
        return md5

    def plan(self, name: str) -> str:
        """Register `name` as the placeholder hash of an output that does not exist yet.

        Returns `name`, which the caller then uses wherever the output's real hash would stand.
        """
        self._planned.add(name)
        return name

    def plan_clips(self, name: str, clips: Clips) -> str:
        """Like `plan`, for a store that will have these clips."""
        self._clips[name] = clips
        return self.plan(name)

    def plan_captions(self, name: str, captions: Clips) -> None:
        """Note the `captions` that the planned store `name` will have."""
        self._captions[name] = captions

    def is_planned(self, md5: str) -> bool:
        """Whether a hash stands for an output that does not exist yet."""
        return md5 in self._planned

    def read(self, md5: str, download: bool = True) -> bytes | None:
        """The bytes of the file with this MD5; None if they are not available.

        With `download=False`, a file that DVC's local cache lacks is not fetched from the remote.
        """
        if not md5 or self.is_planned(md5):
            return None
        content = self._added[md5] if md5 in self._added else self._read_stored(md5)
        if content is None and download and self._download:
            content = self._download(md5)
        if content is not None:
            self.seen[md5] = content
        return content

    def fingerprint(self, md5: str) -> dict[str, str] | None:
        """The digest of each source file that the fingerprint with this MD5 lists, by file name.

        Returns None if this machine does not have the fingerprint. It is never downloaded: the
        fingerprints of all earlier runs are read, and asking a remote for each would take too long.
        """
        content = self.read(md5, download=False)
        return None if content is None else dict(json.loads(content))

    def _parse(self, md5: str) -> Any:
        """The parsed content of a JSON file; None if it is not available."""
        content = self.read(md5)
        return None if content is None else json.loads(content)

    def files(self, folder: str) -> dict[str, str]:
        """The MD5 of each file of a folder, by its relative path.

        `folder` is DVC's hash of the folder, which ends in `.dir`. The result is empty for any
        other hash, and if DVC's listing of the folder is not available.
        """
        if not folder.endswith(".dir"):
            return {}
        return {entry["relpath"]: entry["md5"] for entry in self._parse(folder) or ()}

    def manifest(self, store: str) -> bytes | None:
        """The manifest's bytes of the store whose DVC hash is `store`; None if not available."""
        return self.read(self.files(store).get(MANIFEST, ""))

    def clips(self, store: str) -> Clips | None:
        """The clips of the store whose DVC hash is `store`; None if its manifest is unavailable."""
        if store not in self._clips:
            manifest = self.manifest(store)
            self._clips[store] = None if manifest is None else _parse_manifest(manifest)
        return self._clips[store]

    def captions(self, store: str) -> Content:
        """Each clip of a store that has a caption, with the digest of that caption.

        Returns `store`, the store's DVC hash, if the captions are not available.
        """
        if store not in self._captions:
            files, clips = self.files(store), self.clips(store)
            texts = self._parse(files[stored.FILE]) if stored.FILE in files else {}
            if not files or clips is None or texts is None:
                return store
            self._captions[store] = {
                name: StoredClip(clip.split, stored.digest(texts[name]))
                for name, clip in clips.items()
                if name in texts
            }
        return self._captions[store]

    def record(self, network: str) -> Record | None:
        """The record of a network, given DVC's hash of its folder; None if it is not available."""
        record: Record | None = self._parse(self.files(network).get(RECORD, ""))
        return record

    def left_out(self, network: str) -> set[str]:
        """The clips that a network's record lists as left out, given DVC's hash of its folder."""
        record = self.record(network) or {}
        return {repeat["clip"] for repeat in record.get("left_out", ())}

    def weights(self, network: str) -> str:
        """A digest of the weights of a saved network, given DVC's hash of its folder.

        The folder's JSON files are left out, because they hold only names and notes. If the
        folder's files are not known, the hash `network` itself is returned.
        """
        files = self.files(network)
        if not files:
            return network
        parts = {}
        for name, md5 in files.items():
            if name.endswith(".safetensors"):
                parts[name] = self._tensors(md5)
            elif not name.endswith(".json"):
                parts[name] = md5
        return digests.of_text(json.dumps(parts, sort_keys=True))

    def maker(self, md5: str) -> Run | None:
        """The finished run that wrote the output with this hash; None if it has left no record."""
        if md5 not in self._makers:
            runs = () if self.is_planned(md5) else self._runs_with_output(md5)
            self._makers[md5] = next(iter(runs), None)
        return self._makers[md5]


def _parse_manifest(manifest: bytes) -> Clips:
    with pq.ParquetFile(pa.BufferReader(manifest)) as file:
        # A clip's place in the shards moves when other clips are added.
        rows = file.read().drop_columns(["file", "first"]).to_pylist()
    clips = {}
    for row in rows:
        parameters = json.loads(row.pop("parameters"))
        parameters.pop("degradation", None)  # only its name; what it drew and did stays
        digest = digests.of_text(json.dumps([row, parameters]))
        row.pop("fps", None)
        parameters.pop("fps", None)
        without_fps = digests.of_text(json.dumps([row, parameters]))
        clips[row["clip"]] = StoredClip(row["split"], digest, without_fps)
    return clips

"""The finished runs of stages, from dvc.lock and DVC's run cache, compared by what they read.

DVC compares the names and hashes of whole folders. Here a store is its clips, a network is its
weights, and names do not count.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Iterator, Mapping
from contextlib import suppress
from functools import cache, cached_property
from pathlib import Path
from typing import Any

import pyarrow.parquet as pq

from pipelines.priors import guides
from pipelines.runtime.dependencies import fingerprints
from pipelines.runtime.dvc import integrity, lockfile
from pipelines.runtime.dvc.cache import Cache
from pipelines.runtime.dvc.lockfile import Entry
from pipelines.training.saved_network import RECORD

Rows = dict[str, dict[str, Any]]
"""The rows of a manifest by clip, in order, without their places in the shards."""

_STORES = ("data/hr", "data/lr", "data/restored", "data/truth")


class History:
    """The finished runs of a workspace. With `pull`, their files may come from the remote."""

    def __init__(self, root: Path, *, pull: bool) -> None:
        self._root = root
        self.cache = Cache(integrity.repository(root), pull=pull)
        self.rows = cache(self._rows)
        self.unwritten: dict[str, bytes] = {}
        """Guides by MD5 that the cache lacks, because their stage has yet to run."""

    def entries(self, *words: str) -> Iterator[Entry]:
        """Yield the entries whose text has all these words: dvc.lock's, then the newest first."""
        from dvc.exceptions import DvcException
        from dvc.utils.serialize import parse_yaml

        for text in self._texts:
            if all(word in text for word in words):
                with suppress(DvcException):  # DVC drops a damaged entry too
                    entry = parse_yaml(text, str(lockfile.LOCK))
                    if isinstance(entry, dict) and entry.get("outs"):
                        yield entry

    @cached_property
    def _texts(self) -> list[str]:
        runs = Path(integrity.repository(self._root).stage_cache.cache_dir)
        cached = sorted(runs.glob("*/*/[!.]*"), key=lambda file: -file.stat().st_mtime)
        return [*lockfile.texts(self._root), *(file.read_text(errors="replace") for file in cached)]

    def files(self, md5: str) -> dict[str, str]:
        """The MD5 of each file of a folder, by its relative path; empty if that is unknown."""
        return {
            path.as_posix(): each for path, each in (self.cache.files(Path(), md5) or {}).items()
        }

    def file(self, folder: str, name: str) -> Path | None:
        """The cache's copy of one file of the folder with the MD5 `folder`, if it is available."""
        md5 = self.files(folder).get(name)
        return self.cache.path(md5) if md5 and self.cache.fetch([md5]) else None

    def changed_stores(
        self, old: Mapping[str, str], new: Mapping[str, str]
    ) -> list[tuple[Rows, Rows]] | None:
        """Compare two runs' dependencies, given as MD5 by path.

        Returns:
            The old and new rows of each store that differs. None if anything else differs, or if
            a file that the comparison needs is gone.
        """
        before, now = ({_role(path): md5 for path, md5 in deps.items()} for deps in (old, new))
        if before.keys() != now.keys():
            return None
        pairs = []
        for role in sorted(role for role in now if before[role] != now[role]):  # the code is first
            both = before[role], now[role]
            if role == "data/trained":
                # A stage without a network's fingerprint depends on it through the record.
                runs_network = fingerprints.NETWORKS.as_posix() not in now
                if self._same_weights(*both) and (not runs_network or self._same_behaviour(*both)):
                    continue
                return None
            if role == "data/guides":
                first, second = map(self._guided_rows, both)
            elif role in _STORES:
                first, second = map(self.rows, both)
            else:
                return None
            if first is None or second is None:
                return None
            pairs.append((first, second))
        return pairs

    def _rows(self, store: str) -> Rows | None:
        if (manifest := self.file(store, guides.MANIFEST)) is None:
            return None
        with pq.ParquetFile(manifest) as file:
            rows = file.read().drop_columns(["file", "first"]).to_pylist()
        return {row["clip"]: row for row in rows}

    def _guided_rows(self, md5: str) -> Rows | None:
        """The rows of the prior that a guide names, each with the guide's prompt."""
        if md5 not in self.unwritten and not self.cache.fetch([md5]):
            return None
        guide = json.loads(self.unwritten.get(md5) or self.cache.path(md5).read_bytes())
        for entry in self.entries(guide["prior"]) if guide["prior"] else ():
            store = lockfile.hashes(entry, "outs").get(guide["prior"], "")
            manifest = self.file(store, guides.MANIFEST)
            if manifest and hashlib.sha256(manifest.read_bytes()).hexdigest() == guide["sha256"]:
                prompt = {"prompt": guide.get("prompt")}
                return {clip: row | prompt for clip, row in (self.rows(store) or {}).items()}
        return None

    def _same_weights(self, old: str, new: str) -> bool:
        first, second = self.files(old), self.files(new)
        return bool(first and second) and first | {RECORD: ""} == second | {RECORD: ""}

    def _same_behaviour(self, old: str, new: str) -> bool:
        """Whether two networks were made with the same code, and adapt to clips alike."""

        def traits(network: str) -> Iterator[str]:
            if record := self.file(network, RECORD):
                adaptation = json.loads(record.read_bytes()).get("adaptation")
                for entry in self.entries(network, fingerprints.NETWORKS.as_posix()):
                    if network in lockfile.hashes(entry, "outs").values():
                        deps = lockfile.hashes(entry, "deps")
                        code = [
                            deps[path] for path in deps if fingerprints.is_fingerprint(Path(path))
                        ]
                        yield json.dumps([adaptation, sorted(code)])

        return not set(traits(old)).isdisjoint(traits(new))


def _role(path: str) -> str:
    """A dependency's path without the names that the user chose, such as `data/hr`."""
    if fingerprints.is_fingerprint(Path(path)):
        return path.rpartition("/")[0]
    folder = "/".join(path.split("/")[:2])
    return folder if folder in (*_STORES, "data/trained", "data/guides") else path

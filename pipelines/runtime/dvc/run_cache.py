"""The records of finished stages: the entries of dvc.lock and of DVC's run cache.

DVC's run cache has a small YAML file for every run of a stage. DVC restores a stage from it, without
running the stage, if an edit was undone.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path

from ruamel.yaml import YAML, YAMLError

from pipelines.graph.run import hashes
from pipelines.runtime.dvc import lockfile
from pipelines.runtime.dvc.lockfile import Entry
from pipelines.runtime.repository import repository
from pipelines.support.disk import atomic, digests

_yaml = YAML(typ="safe")


@dataclass
class _Record:
    """The text of one entry, and its `file` if it is in the run cache."""

    text: str
    file: Path | None = None

    @cached_property
    def entry(self) -> Entry | None:
        """The parsed text; None if it is damaged (DVC ignores it too) or has no outputs."""
        with suppress(YAMLError):
            entry = _yaml.load(self.text)
            if isinstance(entry, dict) and entry.get("outs"):
                return entry
        return None


class Records:
    """The finished runs of a workspace. Their files are read once, and parsed only when needed."""

    def __init__(self, root: Path) -> None:
        self._root = root
        self._run_cache = Path(repository(root).stage_cache.cache_dir)
        self._superseded = self._run_cache.with_name("superseded")

    def reading(self, prefix: str) -> Iterator[Entry]:
        """Yield the runs with a dependency whose path starts with `prefix`, the newest first."""
        for entry in self._newest_first(prefix):
            if any(path.startswith(prefix) for path in hashes(entry, "deps")):
                yield entry

    def with_output(self, path_or_md5: str) -> Iterator[Entry]:
        """Yield the runs that have an output with this path or this hash, the newest first."""
        for entry in self._newest_first(path_or_md5):
            outputs = hashes(entry, "outs")
            if path_or_md5 in outputs or path_or_md5 in outputs.values():
                yield entry

    def supersede(self, entry: Entry) -> None:
        """Give a run the lowest priority, because a forced run is about to do its work again.

        It leaves the run cache, or DVC would bring it back after an undone edit. Its record is kept
        beside that cache, since it may have clips or metrics that the forced run lacks.
        """
        name = _identify(entry)
        same_output = next(iter(hashes(entry, "outs").values()))
        self._superseded.mkdir(parents=True, exist_ok=True)
        for record in self._records:
            if same_output in record.text and record.entry and _identify(record.entry) == name:
                atomic.write(self._superseded / name, record.text.encode())
                if record.file:
                    record.file.unlink(missing_ok=True)
                    with suppress(OSError):  # it has other runs
                        record.file.parent.rmdir()  # DVC crashes on an empty one

    def _newest_first(self, word: str) -> Iterator[Entry]:
        """Yield the entries whose text contains `word`: dvc.lock's first, superseded ones last.

        dvc.lock comes before the run cache, because `dvc pull` gives all files of the run cache the
        same modification time.
        """
        superseded = []
        for record in self._records:
            # Searching the text saves parsing most entries.
            if word not in record.text or record.entry is None:
                continue
            if self._superseded_names and _identify(record.entry) in self._superseded_names:
                superseded.append(record.entry)
            else:
                yield record.entry
        yield from superseded

    @cached_property
    def _superseded_names(self) -> set[str]:
        return {file.name for file in self._superseded.glob("[!.]*")}

    @cached_property
    def _records(self) -> list[_Record]:
        records = [_Record(text) for text in lockfile.texts(self._root)]
        records += [_Record(text, file) for file, text in _read(self._run_cache, "*/*/[!.]*")]
        records += [_Record(text) for _, text in _read(self._superseded, "[!.]*")]
        return records


def _read(folder: Path, pattern: str) -> list[tuple[Path, str]]:
    """The files that match a pattern, each with its text, the newest first."""
    found = []
    for file in folder.glob(pattern):
        with suppress(FileNotFoundError):  # a parallel stage has renamed or superseded it
            found.append((file.stat().st_mtime_ns, file, file.read_text(errors="replace")))
    return [(file, text) for _, file, text in sorted(found, reverse=True)]


def _identify(entry: Entry) -> str:
    """A name that is the same for a run's entries in dvc.lock and in the run cache."""
    parts = [entry.get("params"), hashes(entry, "deps"), hashes(entry, "outs")]
    return digests.of_text(json.dumps(parts, sort_keys=True, default=str))

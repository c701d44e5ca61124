"""Copies the user's files that a stage depends on, so that an edit cannot disturb it.

The stage `code` makes these copies, or *snapshots*, when a command starts. If the user then edits a
file, the later stages of that command still run the code from before the edit.
"""

from __future__ import annotations

import base64
import json
import os
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path

from pipelines import params
from pipelines.graph.settings import INHERITED_TRAINING, METHODS
from pipelines.own_code import file_names, observed
from pipelines.runtime.dependencies import fingerprints, imports, used_files
from pipelines.support import checkout
from pipelines.support.disk import atomic
from pipelines.support.errors import VSRError
from pipelines.support.importing.snapshot import File

_FOLDER = Path(".vsr/snapshots")

_MAX_DATA_BYTES = 2**24
"""The size of all copied data files of one fingerprint. Every worker gets them."""

_SETTINGS = {"params.yaml", METHODS, INHERITED_TRAINING}
"""The entries of fingerprints that hold settings which DVC does not track, and no file."""

Entries = Mapping[str, str]
"""The content of a fingerprint."""


@dataclass(frozen=True)
class Taken:
    """A fingerprint with the files that it was computed from, by their absolute paths."""

    entries: Entries
    files: Mapping[str, File]


def settings_of(root: Path) -> dict[str, File]:
    """Copy params.yaml and the recipes of a workspace."""
    paths = [root / "params.yaml", *sorted((root / params.FILES["methods"]).parent.glob("*.yaml"))]
    return {str(path): observed.copy(path) for path in paths if path.is_file()}


def take(path: Path, root: Path) -> Taken | None:
    """Compute today's fingerprint, and copy its files; None if they are invalid or being edited."""
    with suppress(FileNotFoundError, VSRError):
        with used_files.collecting() as used, imports.snapshot():
            entries = fingerprints.of(path, root)
        files = _copy(used, root)
        # An edit between hashing and copying would put other code under this fingerprint.
        if not files or fingerprints.of(path, root) == entries:
            return Taken(entries, files)
    return None


def _copy(used: used_files.UsedFiles, root: Path) -> dict[str, File]:
    files = {}
    data_bytes = 0
    seen = {root / name for name in observed.all_first_states(root)} | used.observed | used.sources
    for path in sorted(used.sources | used.named | used.observed):
        if path.suffix == ".py" or data_bytes < _MAX_DATA_BYTES:
            file = observed.copy(path)
        else:
            file = File(observed.state_of(path))
        if path.suffix != ".py":
            data_bytes += len(file.content or b"")
        files[str(path)] = replace(file, is_unobserved=path not in seen)
    return files


def without_reads(entries: Entries) -> dict[str, str]:
    """The entries of a fingerprint, except those of the files that its code was seen to read."""
    return {entry: digest for entry, digest in entries.items() if not observed.name_in(entry)}


def of_user(entries: Entries) -> dict[str, str]:
    """The entries of a fingerprint, except those of this project's files."""
    return {entry: digest for entry, digest in entries.items() if not _is_ours(entry)}


def _is_ours(entry: str) -> bool:
    file = f"{checkout.CODE}/{entry}"
    return file_names.is_ours(file) and os.path.isfile(file)


def keep_all(root: Path) -> None:
    """Keep a snapshot for each of the workspace's written fingerprints that has a user's files."""
    settings = _states(settings_of(root))
    for written in sorted((root / fingerprints.FOLDER).rglob("*.json")):
        path = written.relative_to(root)
        names = of_user(json.loads(written.read_bytes())).keys() - _SETTINGS
        taken = take(path, root) if names else None
        if taken is None or not taken.files:
            continue
        files = {}
        for name, file in taken.files.items():
            content = None if file.content is None else base64.b64encode(file.content).decode()
            files[name] = [file.state, content, file.is_unobserved]
        kept = {"entries": taken.entries, "settings": settings, "files": files}
        _file_of(path, root).parent.mkdir(parents=True, exist_ok=True)
        atomic.write(_file_of(path, root), json.dumps(kept).encode(), durable=False)


def kept(path: Path, root: Path) -> Taken | None:
    """The snapshot that `keep_all` has kept; None if there is none, or the params differ today."""
    with suppress(OSError, ValueError, KeyError, TypeError):
        stored = json.loads(_file_of(path, root).read_bytes())
        if stored["settings"] != _states(settings_of(root)):
            return None
        files = {}
        for name, (state, content, is_unobserved) in stored["files"].items():
            copy = None if content is None else base64.b64decode(content)
            files[name] = File(state, copy, is_unobserved)
        return Taken(stored["entries"], files)
    return None


def _states(files: Mapping[str, File]) -> dict[str, str]:
    return {path: file.state for path, file in files.items()}


def _file_of(path: Path, root: Path) -> Path:
    return root / _FOLDER / path.relative_to(fingerprints.FOLDER)

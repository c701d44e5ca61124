"""Converts the entries of dvc.lock that version 2 wrote: fingerprints replace links, and all hashes of data stay."""

from __future__ import annotations

import hashlib
from pathlib import Path

from pipelines.runtime.dependencies import fingerprints
from pipelines.runtime.migration import lockfile, params2
from pipelines.runtime.migration.lockfile import Entries, Entry
from pipelines.support import checkout


def convert(entries: Entries, root: Path) -> Entries:
    """All entries, with those of version 2 as if today's code had made their outputs. The fingerprints must be up to date."""
    return entries | {name: _converted(entry, root) for name, entry in lockfile.of_version(entries, 2).items()}


def fingerprint(path: str) -> Path | None:
    """The fingerprint that replaces a dependency on code; None for data."""
    if links := lockfile.LINKS.fullmatch(path):
        return (fingerprints.STAGES if links[1] == "stages" else fingerprints.NETWORKS) / f"{links[2]}.json"
    return fingerprints.PARALLAX if path.rstrip("/") == params2.PARALLAX else None


def _converted(entry: Entry, root: Path) -> Entry:
    deps = []
    for path, recorded in lockfile.by_path(entry, "deps").items():
        if (code := fingerprint(path)) is None:
            deps.append(recorded)
        elif (root / code).is_file():  # not that of a network that is gone
            deps.append(lockfile.item(str(code), hashlib.md5((root / code).read_bytes(), usedforsecurity=False).hexdigest()))
    return params2.convert_values(entry) | {"cmd": entry["cmd"].replace(checkout.PLAIN, checkout.python(root), 1), "deps": deps}

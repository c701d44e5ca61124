"""Converts the dvc.lock entries of release 0.2 and later ones.

Current fingerprints replace their dependencies on code. The hashes of data stay.
"""

from __future__ import annotations

import hashlib
from pathlib import Path

from pipelines.runtime.dependencies import fingerprints
from pipelines.runtime.dvc.stage_name import StageName
from pipelines.runtime.migration import lockfile, params2
from pipelines.runtime.migration.lockfile import Entries, Entry
from pipelines.support import checkout


def convert(entries: Entries, root: Path) -> Entries:
    """Return all entries, with those of earlier releases rewritten to depend on the current code.

    DVC then treats their outputs as up to date. The fingerprints in the workspace `root` must be
    current.
    """
    released = lockfile.of_version(entries, 2) | of_released_code(entries, root)
    converted = entries | {name: _converted(name, entry, root) for name, entry in released.items()}
    # dvc.yaml gets today's commands, also for the stages whose code is still that of the release.
    return converted | {
        name: entry | {"cmd": entry["cmd"].replace(checkout.PLAIN, checkout.python(root), 1)}
        for name, entry in converted.items()
        if name in released or (released and _has_fingerprint(entry))
    }


def _has_fingerprint(entry: Entry) -> bool:
    return any(Path(path).parent == fingerprints.STAGES for path in lockfile.by_path(entry, "deps"))


def of_released_code(entries: Entries, root: Path) -> Entries:
    """The dvc.lock entries that depend on a released fingerprint that has since changed.

    The report is left out, because it is cheap to regenerate.
    """
    recorded = {
        name: lockfile.released_code(entry) for name, entry in entries.items() if name != "report"
    }
    current = {
        path: _md5(fingerprints.content(Path(path), root))
        for path in {path for code in recorded.values() for path in code}
    }
    return {
        name: entries[name]
        for name, code in recorded.items()
        if not code.items() <= current.items()
    }


def on_disk(root: Path) -> dict[str, str]:
    """The MD5 of each fingerprint that is now in the workspace, keyed by path."""
    return {
        file.relative_to(root).as_posix(): _md5(file.read_bytes())
        for file in (root / fingerprints.FOLDER).rglob("*.json")
    }


def fingerprint(path: str) -> Path | None:
    """The fingerprint that replaces an old dependency on code, or None if `path` is data."""
    if fingerprints.is_fingerprint(Path(path)):
        return Path(path)
    if links := lockfile.LINKS.fullmatch(path):
        return (
            fingerprints.STAGES if links[1] == "stages" else fingerprints.NETWORKS
        ) / f"{links[2]}.json"
    return fingerprints.PARALLAX if path.rstrip("/") == params2.PARALLAX else None


def _converted(name: str, entry: Entry, root: Path) -> Entry:
    recorded = lockfile.by_path(entry, "deps")
    code = {*filter(None, map(fingerprint, recorded)), *_added_since(name, entry)}
    deps = [dep for path, dep in recorded.items() if not fingerprint(path)]
    # A network or recipe that was deleted has no fingerprint.
    deps += [
        lockfile.item(str(path), _md5((root / path).read_bytes()))
        for path in sorted(code)
        if (root / path).is_file()
    ]
    return params2.convert_values(entry) | {"deps": deps}


def _added_since(name: str, entry: Entry) -> list[Path]:
    """The fingerprints that a stage has depended on only since release 0.4."""
    stage = StageName(name)
    if stage.kind in ("degrade", "score"):
        return [fingerprints.RECIPES / f"{stage.keys[-1]}.json"]
    methods = [
        value
        for _, keys, value in lockfile.values(entry)
        if keys in (["experiments", stage.key], ["baselines", stage.key])
    ]
    if stage.kind == "guide":
        return [fingerprints.NETWORKS / f"{method['method']}.json" for method in methods]
    return [
        fingerprints.PROFILES / f"{method['method']}.{method['profile']}.json"
        for method in methods
        if stage.kind == "train"
    ]


def _md5(content: bytes) -> str:
    return hashlib.md5(content, usedforsecurity=False).hexdigest()

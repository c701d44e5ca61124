"""Converts the dvc.lock entries of release 0.2 and later ones.

Current fingerprints replace their dependencies on code. The hashes of data stay.
"""

from __future__ import annotations

import json
import re
from collections.abc import Collection
from pathlib import Path

from pipelines.graph.run import STAGE_CODE, hashes, is_fingerprint
from pipelines.graph.settings import INHERITED_TRAINING, METHODS
from pipelines.graph.stage_name import StageName
from pipelines.own_code import observed
from pipelines.runtime.dependencies import fingerprints, used_files
from pipelines.runtime.dependencies.imports import PACKAGES
from pipelines.runtime.dvc import lockfile, releases
from pipelines.runtime.dvc.lockfile import Entries, Entry
from pipelines.runtime.storage.cache import Cache
from pipelines.support import checkout
from pipelines.support.disk import digests
from pipelines.tools.migration import params2, stage_names
from pipelines.workspace import yaml_editor

_LINKS = re.compile(r"(stages|models)/sources/(\w+)")
"""Matches the folders of symlinks to source files that version 2 stages depended on."""


def convert(entries: Entries, root: Path, cache: Cache, unedited: Collection[str]) -> Entries:
    """Return all entries, with those of earlier releases rewritten to depend on the current code.

    DVC then treats their outputs as up to date. The fingerprints in the workspace `root` must be
    current. `unedited` is `Plan.former_digests`.
    """
    released = releases.of_version(entries, 2) | of_released_code(entries)
    lacks_fingerprints = releases.precedes(releases.of_lock(entries), "0.11")
    converted = dict(entries)
    for name, entry in released.items():
        # A clone of the earlier release becomes a workspace of the installed package.
        command = entry["cmd"].replace(checkout.PLAIN, checkout.python(root), 1)
        added = _added_since(name, entry) if lacks_fingerprints else []
        converted[name] = _convert_entry(entry, added, root, cache, unedited) | {"cmd": command}
    return converted


def of_released_code(entries: Entries) -> Entries:
    """The dvc.lock entries that the stages of release 0.3 or a later one made.

    The report is left out, because it is cheap to regenerate.
    """
    release = releases.of_lock(entries)
    is_earlier = release not in (None, releases.CURRENT)
    released = {}
    for name, entry in entries.items():
        code = _stage_code(entry)
        if name != "report" and code and (is_earlier or code & releases.released()):
            released[name] = entry
    # The fingerprint of a score with the workspace's own metrics is in no list. Such a score is as
    # old as the frames that it scored.
    for name, entry in entries.items():
        if name.startswith("score") and name.replace("score", "restore", 1) in released:
            released.setdefault(name, entry)
    return released


def is_before_cells(entry: Entry) -> bool:
    """Whether a release up to 0.6 wrote a dvc.lock entry."""
    return bool(releases.version(entry) or _stage_code(entry) & releases.released(before="0.7"))


def _stage_code(entry: Entry) -> set[tuple[str, str]]:
    """The (path, hash) of a dvc.lock entry's stage fingerprint."""
    return {dep for dep in hashes(entry, "deps").items() if dep[0].startswith(STAGE_CODE)}


def mark_published(entries: Entries, root: Path) -> None:
    """Add `as_published` to each recorded profile that has gained only this key, in place.

    The key asks for what every release up to 0.10 did, so such a training stays current.
    """
    methods = yaml_editor.values_of((root / METHODS).read_text(encoding="utf-8"))
    for entry in entries.values():
        profiles = entry.get("params", {}).get(METHODS, {})
        for key, recorded in profiles.items():
            method, _, name = key.partition(".")
            marked = {**recorded, "as_published": True}
            if methods.get(method, {}).get(name) == marked:
                profiles[key] = marked


def on_disk(root: Path) -> dict[str, str]:
    """The MD5 of each fingerprint that is now in the workspace, keyed by path."""
    return {
        file.relative_to(root).as_posix(): digests.md5(file.read_bytes())
        for file in (root / fingerprints.FOLDER).rglob("*.json")
    }


def fingerprint(path: str) -> Path | None:
    """The fingerprint that replaces an old dependency on code, or None if `path` is data."""
    if is_fingerprint(Path(path)):
        return Path(path)
    if links := _LINKS.fullmatch(path):
        return (
            fingerprints.STAGES if links[1] == "stages" else fingerprints.NETWORKS
        ) / f"{links[2]}.json"
    return fingerprints.PARALLAX if path.rstrip("/") == params2.PARALLAX else None


def _convert_entry(
    entry: Entry, added: list[Path], root: Path, cache: Cache, unedited: Collection[str]
) -> Entry:
    recorded = lockfile.by_path(entry, "deps")
    code = {*filter(None, map(fingerprint, recorded)), *added}
    edited = {path for path, dep in recorded.items() if user_edited(dep, root, cache, unedited)}
    code -= set(map(Path, edited))
    deps = [dep for path, dep in recorded.items() if not fingerprint(path) or path in edited]
    # A network or recipe that was deleted has no fingerprint.
    deps += [
        lockfile.item(str(path), digests.md5((root / path).read_bytes()))
        for path in sorted(code)
        if (root / path).is_file()
    ]
    return params2.convert_values(entry) | {"deps": deps}


def user_edited(
    dep: dict[str, object], root: Path, cache: Cache, unedited: Collection[str]
) -> bool:
    """Whether a user's network or inherited recipe differs from that of a recorded fingerprint.

    Such a stage stays outdated. The answer is no if DVC's cache has lost the fingerprint.
    """
    path, md5 = Path(str(dep["path"])), str(dep.get("md5"))
    if not (is_fingerprint(path) and (root / path).is_file() and cache.check(md5)):
        return False
    old, new = (json.loads(file.read_bytes()) for file in (cache.path(md5), root / path))
    # Up to 0.9, a file that the code reads had an entry only while it differed from its first state.
    changed = _changed_reads(path, new, root)
    if changed.keys() - {observed.name_in(entry) or entry for entry in old}:
        return True
    ours = tuple(f"{package}/" for package in PACKAGES)
    # Up to 0.8, a class also depended on the modules that only its package's `__init__.py` imports.
    followed = tuple(f"{module.partition('.')[0]}." for module in new if "/" not in module)
    for file, digest in old.items():
        if file not in new and file.startswith(followed):
            continue
        # Up to 0.10, a profile's recipe had the name of its file.
        now = new.get(file) or (file == METHODS and new.get(INHERITED_TRAINING)) or ""
        read = changed.get(file)
        # Up to 0.8, a profile's fingerprint had the digest of an inherited recipe, not its text.
        if not file.startswith(ours) and digest not in (now, digests.of_text(now), read, *unedited):
            return True
    return False


def _changed_reads(path: Path, entries: dict[str, str], root: Path) -> dict[str, str]:
    """The state of each file in a fingerprint that is not as its code was first seen to read it."""
    if not observed.read(root):
        return {}
    with used_files.collecting() as used:
        fingerprints.of(path, root)
    names = {observed.name_in(entry) or entry for entry in entries}
    changed = observed.changed(root, used.users)
    return {name: state for name, state in changed.items() if name in names}


def _added_since(name: str, entry: Entry) -> list[Path]:
    """The fingerprints that a stage did not depend on in all releases."""
    stage = StageName(stage_names.renamed(name))
    if stage.kind in ("degrade", "score"):
        return [fingerprints.RECIPES / f"{stage.keys[-1]}.json"]
    if stage.kind == "start":
        return [fingerprints.STARTS / f"{stage.key}.json"]
    if stage.kind == "masks":
        priors = [keys[1] for _, keys, _ in lockfile.values(entry) if keys[0] == "priors"]
        return [fingerprints.PRIORS / f"{prior}.json" for prior in priors]
    methods = [
        value
        for _, keys, value in lockfile.values(entry)
        if keys in (["experiments", stage.key], ["baselines", stage.key])
    ]
    return [
        fingerprints.PROFILES / f"{method['method']}.{method['profile']}.json"
        for method in methods
        if stage.kind in ("train", "adopt")
    ]

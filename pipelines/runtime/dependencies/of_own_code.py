"""The entries that a user's code adds to a fingerprint.

They cover its source files or its installed package, the files that it names (`named_files.py`),
and what it was seen to use while it ran (`own_code/observed.py`). A missing or broken file has no
entry: it stops only the stages that import it.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path
from typing import Any

from pydantic import TypeAdapter

from pipelines.own_code import observed, watching
from pipelines.params import OwnMetric
from pipelines.params.own_code import OwnCode, entries_in
from pipelines.runtime.dependencies import imports, named_files
from pipelines.support.errors import VSRError
from pipelines.support.importing import user_code

_METRIC_KEYS = ("weights", "sha256", "code", "takes", "reference", "options")
"""The keys that a metric's values depend on, in the order in which its digest has them."""


def inside(owner: object, root: Path) -> dict[str, str]:
    """Return the fingerprint entries for a user's code in `owner`: a recipe, profile, prior or
    start.
    """
    fingerprint: dict[str, str] = {}
    for entry in entries_in(owner):
        with suppress(VSRError):
            fingerprint |= _source_entries(entry.code, root)
        fingerprint |= _data_file_entries(entry, root)
    return fingerprint


def of_metric(metric: OwnMetric, root: Path) -> str:
    """One digest of all that the values of a user's metric depend on."""
    settings = metric.model_dump(mode="json")
    ordered = {key: settings[key] for key in _METRIC_KEYS}
    text = TypeAdapter(dict[str, Any]).dump_json(ordered)
    entries = of_class(metric.code, root) | _data_file_entries(metric, root)
    return hashlib.sha256(text + f"{json.dumps(entries, indent=0)}\n".encode()).hexdigest()


def of_class(reference: str, root: Path) -> dict[str, str]:
    """The entries for the code of a network or metric: its modules, or all of its package."""
    place, _ = user_code.split(reference)
    fingerprint: dict[str, str] = {}
    with suppress(VSRError):
        if file := user_code.file_of(place, root):
            sources = imports.once(user_code.Repository, file).files
            for module, source in sorted(sources.items()):
                fingerprint[module] = imports.analyse(module, source).digest
            fingerprint |= named_files.of_code(sources.values(), root)
        else:
            fingerprint[place] = imports.once(_digest_of_package, place.partition(".")[0])
    return fingerprint


def seen_changes(key: str, sources: Iterable[Path], root: Path) -> dict[str, str]:
    """Return fingerprint entries for the files and packages that changed since the code used them.

    `own_code/observed.py` has recorded what the code named `key` used while it ran. The code's own
    `sources` are left out, because they have entries already.
    """
    names = [watching.name_of_source(source, root) for source in sources]
    changed = observed.changed(root, [key, *names])
    return {name: state for name, state in changed.items() if name not in names}


def sources_of(reference: str, root: Path) -> list[Path]:
    """The Python files of a user's code; none if it is installed or missing."""
    with suppress(VSRError):
        if file := user_code.file_of(user_code.split(reference)[0], root):
            return list(imports.once(user_code.Repository, file).files.values())
    return []


def _source_entries(reference: str, root: Path) -> dict[str, str]:
    """Return the fingerprint entries for a user's source files, or for their installed package."""
    place, _ = user_code.split(reference)
    file = user_code.file_of(place, root)
    if file is None:
        package = place.partition(".")[0]
        return {observed.PACKAGE + package: imports.once(_state_of_package, package)}
    sources = imports.once(user_code.Repository, file).files
    fingerprint = {}
    for module, source in sorted(sources.items()):
        # Two repositories may both have a module `utils`, and only paths inside the workspace are
        # the same on every machine.
        name = watching.name_of_source(source, root)
        if name.startswith(".."):
            name = f"{module} of {place}"
        fingerprint[name] = imports.analyse(module, source).digest
    return fingerprint | named_files.of_code(sources.values(), root)


def _data_file_entries(entry: OwnCode, root: Path) -> dict[str, str]:
    """The entries for the files that a piece of code reads by its options, or was seen to read."""
    key = observed.key(entry.code, entry.options)
    return {
        **named_files.of_options(entry.options, root),
        **named_files.of_listed(entry.files or (), root),
        **seen_changes(key, sources_of(entry.code, root), root),
    }


def _state_of_package(package: str) -> str:
    """The version of an installed package. One that is edited in place gets a digest of its files."""
    spec = user_code.installed_spec(package)
    if spec is None:
        return "not installed"
    folders = [spec.origin or "", *(spec.submodule_search_locations or ())]
    is_released = any("-packages" in folder for folder in folders)
    return (is_released and observed.version(package)) or _digest_of_package(package)


def _digest_of_package(package: str) -> str:
    files = user_code.installed_files(package)
    return hashlib.sha256("".join(map(digest_of_text_file, files)).encode()).hexdigest()


def digest_of_text_file(file: Path) -> str:
    """The SHA-256 of a file, with CRLF read as LF so that git's line endings do not matter."""
    return hashlib.sha256(file.read_bytes().replace(b"\r\n", b"\n")).hexdigest()

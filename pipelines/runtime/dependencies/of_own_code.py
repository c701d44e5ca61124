"""The entries that a user's code adds to a fingerprint.

They cover its source files or its installed package, the files that it names (`named_files.py`),
and what it was seen to use while it ran (`own_code/observed.py`). A missing or broken file has no
entry: it stops only the stages that import it.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Collection, Iterable
from contextlib import suppress
from pathlib import Path
from typing import Any

from pydantic import TypeAdapter

from pipelines.own_code import file_names, observed
from pipelines.params import OwnMetric
from pipelines.params.own_code import OwnCode, entries_in
from pipelines.runtime.dependencies import imports, named_files, used_files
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
        fingerprint |= _data_file_entries(entry, root, fingerprint)
    return fingerprint


def of_named_metric(name: str, metric: OwnMetric, root: Path) -> dict[str, str]:
    """The entries for a user's metric, which all begin with `name`.

    The entry `name` is one digest of its settings, code and named files. Each file that it was seen
    to read has a further entry.
    """
    settings = metric.model_dump(mode="json")
    ordered = {key: settings[key] for key in _METRIC_KEYS}
    text = TypeAdapter(dict[str, Any]).dump_json(ordered)
    entries = of_class(metric.code, root)
    entries |= _data_file_entries(metric, root, entries)
    reads = {entry: entries.pop(entry) for entry in list(entries) if observed.name_in(entry)}
    digest = hashlib.sha256(text + f"{json.dumps(entries, indent=0)}\n".encode()).hexdigest()
    return {name: digest} | {f"{name} {entry}": state for entry, state in reads.items()}


def of_neighbours(network: Path, root: Path) -> dict[str, Path]:
    """The files that a registered network imports by their own names, by their names in the record."""
    sources = imports.once(user_code.neighbours_of, network.resolve()).files.values()
    return {file_names.name_of_source(source, root): source for source in sorted(sources)}


def digest_of_source(module: str, file: Path) -> str:
    """The hash of the code in a user's Python file, which thereby joins the stage's snapshot."""
    used_files.current().sources.add(file)
    return imports.analyse(module, file).digest


def of_class(reference: str, root: Path) -> dict[str, str]:
    """The entries for the code of a network or metric: its modules, or all of its package."""
    place, _ = user_code.split(reference)
    fingerprint: dict[str, str] = {}
    with suppress(VSRError):
        if file := user_code.file_of(place, root):
            sources = imports.once(user_code.Repository, file).files
            for module, source in sorted(sources.items()):
                fingerprint[module] = digest_of_source(module, source)
            fingerprint |= named_files.of_code(sources.values(), root)
        else:
            fingerprint[place] = imports.once(_digest_of_package, place.partition(".")[0])
    return fingerprint


def seen(
    key: str, sources: Iterable[Path], root: Path, covered: Collection[str] = ()
) -> dict[str, str]:
    """The entries for the files that code was seen to read, and the packages that it imported.

    Args:
        key: the code's name in the record of `own_code/observed.py`.
        sources: its Python files. They have entries already.
        covered: the names of further files that have entries.
    """
    modules = [file_names.name_of_source(source, root) for source in sources]
    used_files.current().users.update([key, *modules])
    entries = {}
    for name, state in observed.reads(root, [key, *modules]).items():
        if name not in modules and name not in covered:
            entries[observed.READS + name] = state
            if path := observed.path_of(name, root):
                used_files.current().observed.add(path)
    return entries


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
        name = file_names.name_of_source(source, root)
        if name.startswith(".."):
            name = f"{module} of {place}"
        fingerprint[name] = digest_of_source(module, source)
    return fingerprint | named_files.of_code(sources.values(), root)


def _data_file_entries(entry: OwnCode, root: Path, covered: Collection[str]) -> dict[str, str]:
    """The entries for the files that a piece of code reads by its options, or was seen to read."""
    key = observed.key(entry.code, entry.options)
    named = named_files.of_options(entry.options, root)
    named |= named_files.of_listed(entry.files or (), root)
    return named | seen(key, sources_of(entry.code, root), root, {*covered, *named})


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
    editable = [file for file in files if not file_names.is_installed(str(file))]
    used_files.current().sources.update(editable)
    return hashlib.sha256("".join(map(digest_of_text_file, files)).encode()).hexdigest()


def digest_of_text_file(file: Path) -> str:
    """The SHA-256 of a file, with CRLF read as LF so that git's line endings do not matter."""
    return hashlib.sha256(file.read_bytes().replace(b"\r\n", b"\n")).hexdigest()

"""The snapshot of a user's files that a stage runs from, so that edits cannot reach it.

A snapshot holds the bytes of each file under the file's own path. Python's loader compiles those
bytes instead of what is on the disk. `__file__`, relative paths, tracebacks and breakpoints are
therefore the same as without a snapshot, however the code imports a module.

`runtime/keyed_code.py` takes the snapshot, and each process of the stage calls `use`.
`own_code/watching.py` serves or compares the data files. Outside stages, the functions of this
module read the disk.
"""

from __future__ import annotations

import functools
import linecache
import os
import sys
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from importlib.util import decode_source, spec_from_file_location
from pathlib import Path
from types import CodeType, ModuleType

from pipelines.support.disk import files

IMPORT_EVENT = "vsr.import"
"""The audit event that is raised with the path of each Python file before it is imported."""

MAX_COPY_BYTES = 2**20
"""The size above which a data file is not copied, but only compared when it is read."""


@dataclass(frozen=True)
class File:
    """A file or folder as the stage's key has it.

    Attributes:
        state: its digest, or that it is missing; see `observed.state_of`.
        content: its bytes; None if it was not copied.
        is_unobserved: whether the code names it, but was never seen to open it. Compiled code may
            read such a file at any time.
    """

    state: str
    content: bytes | None = None
    is_unobserved: bool = False


@dataclass
class Snapshot:
    """The files of a stage. It is pickled for the workers.

    Attributes:
        files: each file by its absolute path on the driver's node.
        profile: the path of the fingerprint that gets the files which a network is first seen to
            read in this stage.
        refusal: why the stage must not run a user's network; None if it may.
    """

    files: dict[str, File] = field(default_factory=dict)
    profile: str | None = None
    refusal: str | None = None


current: Snapshot | None = None

_base_names: set[str] = set()
"""The last part of each path in the snapshot, which rules out most paths without resolving them."""
_taken: set[str] = set()
_aliases: dict[str, str] = {}


def use(snapshot: Snapshot | None) -> None:
    """Run this process from a snapshot from now on, or from the disk again."""
    global current
    current = None if snapshot is None else Snapshot({}, snapshot.profile, snapshot.refusal)
    _base_names.clear()
    for path, file in snapshot.files.items() if snapshot else ():
        add(path, file)
    _taken.clear()
    _taken.update(current.files if current else ())


def was_taken(path: str | Path) -> bool:
    """Whether a path was in the snapshot when this process began to use it."""
    return not _taken.isdisjoint(_spellings(path))


@contextmanager
def suspended() -> Iterator[None]:
    """Read the disk during the block, to compare it with the snapshot."""
    global current
    before, current = current, None
    try:
        yield
    finally:
        current = before


def alias(copy: Path, original: Path) -> None:
    """Declare that a folder of this node is a copy of a folder on the driver's node."""
    _aliases[os.path.join(copy, "")] = os.path.join(original, "")


def add(path: str, file: File) -> None:
    """Add a file to this process's snapshot, if it has one."""
    if current is None:
        return
    for spelling in _spellings(path):
        current.files[spelling] = file
        _base_names.add(os.path.basename(spelling))
    if path.endswith(".py"):
        hook_imports()


def release(path: str) -> None:
    """Take a file out of this process's snapshot, because the code writes it."""
    if current is not None:
        for spelling in _spellings(path):
            current.files.pop(spelling, None)


def find(path: str | Path) -> File | None:
    """The snapshot's entry for a path of this node; None if it has none."""
    if current is None or os.path.basename(path) not in _base_names:
        return None
    for spelling in _spellings(path):
        if spelling in current.files:
            return current.files[spelling]
    return None


def _spellings(path: str | Path) -> tuple[str, str]:
    """The absolute path on the driver's node, as it is written and without symbolic links."""
    absolute = os.path.abspath(path)
    for copy, original in _aliases.items():
        if absolute.startswith(copy):
            absolute = original + absolute.removeprefix(copy)
            break
    return absolute, os.path.realpath(absolute)


def copy_of(path: str | Path) -> bytes | None:
    """The bytes that the snapshot has for a file; None if it has no copy."""
    file = find(path)
    return file.content if file else None


def read(path: Path) -> bytes:
    """The bytes of a file: the snapshot's copy if there is one, else those on the disk."""
    content = copy_of(path)
    return path.read_bytes() if content is None else content


def local(path: Path) -> Path:
    """Like `files.local`, but fetches no file that `read` takes from the snapshot."""
    return files.local(path) if copy_of(path) is None else path


def is_file(path: Path) -> bool:
    """Whether a file exists in the snapshot or on the disk."""
    return copy_of(path) is not None or path.is_file()


def find_spec(name: str, folders: Sequence[str]) -> ModuleSpec | None:
    """Like `PathFinder.find_spec`, but also finds the snapshot's modules that were deleted since."""
    spec = PathFinder.find_spec(name, folders)
    if spec is not None and spec.origin:
        return spec
    return _spec_of_copy(name, folders) or spec


def _spec_of_copy(name: str, folders: Iterable[str]) -> ModuleSpec | None:
    last = name.rpartition(".")[2]
    for folder in folders:
        base = os.path.abspath(os.path.join(folder, last))
        for file in f"{base}/__init__.py", f"{base}.py":
            if copy_of(file) is not None:
                return spec_from_file_location(name, file)
        if current and any(path.startswith(f"{base}/") for path in current.files):
            package = ModuleSpec(name, None, is_package=True)  # a folder without `__init__.py`
            package.submodule_search_locations = [base]
            return package
    return None


class _DeletedModules:
    """An entry of `sys.meta_path` for the modules that a change of branch has deleted."""

    @staticmethod
    def find_spec(
        name: str, path: Sequence[str] | None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        """Find a module in the snapshot, after Python has not found it on the disk."""
        return _spec_of_copy(name, path or sys.path) if current else None


def show_in_tracebacks(path: str, source: bytes) -> None:
    """Make tracebacks, `inspect` and the debugger show these lines for a file, as they ran."""
    lines = decode_source(source).splitlines(keepends=True)
    linecache.cache[path] = (len(source), None, lines, path)  # without a time, it never expires


@functools.cache
def hook_imports() -> None:
    """Make Python's loader of source files raise `IMPORT_EVENT`, and prefer the snapshot."""
    from_disk = SourceFileLoader.get_code

    def get_code(loader: SourceFileLoader, name: str) -> CodeType | None:
        sys.audit(IMPORT_EVENT, loader.path)
        source = copy_of(loader.path)
        if source is None:
            return from_disk(loader, name)
        show_in_tracebacks(loader.path, source)
        return loader.source_to_code(source, loader.path)

    # A loader of our own would miss `spec_from_file_location` and the finders of editable packages.
    setattr(SourceFileLoader, get_code.__name__, get_code)
    sys.meta_path.append(_DeletedModules)

"""Finds the modules of this project that a module uses, by parsing the sources.

Imports by a computed name, as in `models.create`, are not found: networks have their own
fingerprints (`fingerprints.py`).
"""

from __future__ import annotations

import hashlib
import json
import os
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from functools import cache, lru_cache
from pathlib import Path
from typing import Any, cast

from pipelines.runtime.dependencies import syntax, wording
from pipelines.runtime.dependencies.syntax import ALL, Syntax
from pipelines.support.disk import atomic
from pipelines.support.errors import VSRError

PACKAGES = ("stages", "pipelines", "models")

_ANALYSIS = Path(syntax.__file__).read_bytes() + Path(wording.__file__).read_bytes()
_analysed: dict[str, Syntax] = {}
"""Cached analyses. The key hashes the analysing code, the module's name and its code, so none is stale."""
_used: set[str] = set()
_snapshot: ContextVar[dict[tuple[object, ...], Any] | None] = ContextVar("snapshot", default=None)


@contextmanager
def snapshot() -> Iterator[None]:
    """Look for each module and read its file only once during the block."""
    token = _snapshot.set({})
    try:
        yield
    finally:
        _snapshot.reset(token)


def once[T](function: Callable[..., T], *arguments: object) -> T:
    """Call a function, or return its earlier result for these arguments within a `snapshot`."""
    results = _snapshot.get()
    if results is None:
        return function(*arguments)
    key = function, *arguments
    if key not in results:
        results[key] = function(*arguments)
    return cast(T, results[key])


def follow(
    module: str, root: Path, excluded: Collection[str] = (), own: Path | None = None
) -> dict[str, Path]:
    """Find the files of a module and of all project modules that it uses, directly or indirectly.

    Their parent packages are included. If a package only re-exports names, as
    `pipelines.clips.video` does, only the modules behind the names in use are followed.

    Args:
        module: the dotted name, e.g. `stages.train`.
        root: the folder with the packages.
        excluded: modules and whole packages to leave out, with their imports.
        own: a folder with further modules of `models`, the user's own networks.

    Returns:
        The files by module name, sorted.

    Raises:
        FileNotFoundError: the module does not exist.
        VSRError: a file is not valid Python.
    """
    if file_of(module, root, own) is None:
        raise FileNotFoundError(f"{root} has no module {module}")
    files: dict[str, Path] = {}
    exports: dict[str, dict[str, str]] = {}
    seen: set[str] = set()
    queue = [f"{module}.{ALL}"]
    while queue:
        for name in _own_names(queue.pop()):
            if name in seen:
                continue
            seen.add(name)
            package, _, last = name.rpartition(".")
            queue.extend(
                f"{source}.{ALL}"
                for alias, source in exports.get(package, {}).items()
                if last in (alias, ALL)
            )
            if (file := once(file_of, name, root, own)) and not within(name, excluded):
                files[name] = file
                code = analyse(name, file)
                if code.exports is None:
                    queue.extend([*code.imports, *code.uses])
                else:
                    exports[name] = code.exports
    return dict(sorted(files.items()))


@cache
def _own_names(name: str) -> list[str]:
    """List a dotted name's parent packages and then the name; nothing for a name outside this project."""
    return list(with_packages(name)) if name.partition(".")[0] in PACKAGES else []


def file_of(module: str, root: Path, own: Path | None = None) -> Path | None:
    """The source file of a project module, or None if the dotted name is not such a module.

    `root` contains the project's packages. `own` is the folder of the user's networks, which count
    as modules of `models`.
    """
    top, *rest = module.split(".")
    if top not in PACKAGES:
        return None
    folders = [f"{root}/{top}"]
    if own and top == "models":
        folders.append(str(own))
    for folder in folders:
        path = "/".join((folder, *rest))
        for file in (f"{path}.py", f"{path}/__init__.py"):
            if os.path.isfile(file):
                return Path(file)
    return None


def with_packages(module: str) -> Iterator[str]:
    """Yield a dotted name's parent packages, then the name itself: `a`, `a.b`, `a.b.c`."""
    parts = module.split(".")
    return (".".join(parts[:count]) for count in range(1, len(parts) + 1))


def within(module: str, packages: Collection[str]) -> bool:
    """Whether a module, or a package that contains it, is in `packages`."""
    return any(parent in packages for parent in with_packages(module))


def analyse(module: str, file: Path) -> Syntax:
    """Return the code hash and imports of a module's file, cached by the file's content.

    Raises:
        VSRError: the file is not valid Python.
    """
    return once(_analyse, module, file)


def _analyse(module: str, file: Path) -> Syntax:
    code = file.read_bytes()
    key = hashlib.sha256(
        b"\0".join((_ANALYSIS, module.encode(), file.name.encode(), code))
    ).hexdigest()
    if key not in _analysed:
        try:
            _analysed[key] = syntax.read(code, module, file.name == "__init__.py")
        except (SyntaxError, ValueError) as error:
            raise VSRError(
                f"{file} is not valid Python ({str(error).replace('<unknown>, ', '')}): "
                "correct that line."
            ) from error
    _used.add(key)
    return _analysed[key]


def recall(path: Path) -> None:
    """Load the cache of file analyses that `remember` saved. An unreadable file is ignored."""
    with suppress(OSError, ValueError, TypeError, AttributeError):
        _analysed.update(_saved(path, path.stat().st_mtime_ns))


@lru_cache(maxsize=1)  # a stage asks several times
def _saved(path: Path, written: int) -> dict[str, Syntax]:
    return {key: Syntax(*fields) for key, fields in json.loads(path.read_text()).items()}


def remember(path: Path) -> None:
    """Save the file analyses that this process has used as JSON, for `recall` to load."""
    path.parent.mkdir(exist_ok=True)
    saved = json.dumps({key: _analysed[key] for key in sorted(_used)})
    atomic.write(path, saved.encode(), durable=False)

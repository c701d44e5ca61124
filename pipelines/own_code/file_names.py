"""Decides which files count for a user's code, and names them alike on every machine.

| file | name |
|---|---|
| in the workspace, or near it | its path from the workspace, such as `../fork/camera.py` |
| of a library that is installed from a folder (`pip install -e`) | `library labtools/camera.py` |
| anywhere else | its absolute path |
"""

from __future__ import annotations

import functools
import os
import sys
import tempfile
from importlib.machinery import PathFinder
from pathlib import Path

from pipelines.support import checkout, layout, settings
from pipelines.support.disk import files
from pipelines.support.importing import snapshot

LIBRARY = "library "
"""The prefix of a name that starts at the folder from which a library is imported."""

OUR_PACKAGES = ("models", "pipelines", "stages", "vsr")

_BOOKKEEPING = (
    *(".dvc", ".git", ".venv", ".vsr", layout.CODE, layout.SOURCES, f"{layout.DATA}/work"),
    *("dvc.lock", "mlflow.db", "mlruns", "own-code.lock", layout.REPORT),
)
"""Paths of a workspace that change whenever a stage runs."""

_PYTHON = os.path.join(os.path.dirname(os.__file__), "")
_SYSTEM = (
    *("/bin", "/dev", "/etc", "/lib", "/lib64", "/proc", "/run", "/sbin", "/sys", "/usr"),
    *("/Library", "/System", "/private/etc", sys.prefix, sys.base_prefix),
)
_SCRATCH = ("ray", "torchinductor_", "vsr-")
"""How the names of Ray's, PyTorch's and our own temporary folders begin."""
_SEARCH_PATH = list(sys.path)
"""The folders of libraries, before a user's code has added any."""
_NEAR = 2
"""How many folders above the workspace a relative name may start."""


def our_folders() -> dict[str, Path]:
    """The folder of each of our packages. Ray sends each to a folder of its own on other nodes."""
    return _find_our_folders(checkout.CODE)


@functools.cache
def _find_our_folders(code: Path) -> dict[str, Path]:
    folders = {}
    for package in OUR_PACKAGES:
        folder = code / package
        spec = None if folder.is_dir() else PathFinder.find_spec(package, _SEARCH_PATH)
        folders[package] = Path(spec.origin).parent if spec and spec.origin else folder
    return folders


@functools.cache
def _our_prefixes(code: Path) -> tuple[str, ...]:
    return tuple(os.path.join(folder, "") for folder in _find_our_folders(code).values())


def is_ours(file: str) -> bool:
    """Whether a file belongs to this project."""
    return file.startswith(_our_prefixes(checkout.CODE))


def is_pythons(file: str) -> bool:
    """Whether a file of a stack frame belongs to Python's standard library."""
    return file.startswith(("<", _PYTHON)) and "-packages/" not in file


def is_installed(file: str) -> bool:
    """Whether a file belongs to Python, to this project or to a package that pip has copied."""
    in_package = "/site-packages" in file or "/dist-packages" in file
    return in_package or file.startswith(_PYTHON) or is_ours(file)


class Names:
    """Names the files of this node for the workspace `root`."""

    def __init__(self, root: Path) -> None:
        self._root = root
        self._known: dict[str, str | None] = {}
        folders = [(root, Path()), (checkout.original(root), Path())]
        if files.is_remote():
            networks = files.local(root / checkout.NETWORKS)
            folders += [(networks, checkout.NETWORKS), (Path.cwd(), Path())]
        self._folders = folders + [(folder.resolve(), inside) for folder, inside in folders]
        if files.is_remote():
            for folder, inside in self._folders:
                snapshot.alias(folder, root / inside)

    def of(self, path: str) -> str | None:
        """The name of an absolute path; None if it does not count."""
        if path not in self._known:
            self._known[path] = self._find(Path(path))
        return self._known[path]

    def _find(self, path: Path) -> str | None:
        if not path.is_absolute() or is_installed(str(path)) or "__pycache__" in path.parts:
            return None
        for folder, inside in self._folders:
            if path.is_relative_to(folder):
                name = inside / path.relative_to(folder)
                counts = name.parts and not any(map(name.is_relative_to, _BOOKKEEPING))
                return name.as_posix() if counts else None
        return self._of_outside_path(path)

    def _of_outside_path(self, path: Path) -> str | None:
        home = checkout.original(self._root).resolve()
        common = Path(os.path.commonpath([path, home]))
        if _is_part_of_machine(path, common):
            return None
        for package in reversed([*path.parents, path.with_suffix("")]):
            if _library_folder(package.name) == package.parent:
                return LIBRARY + path.relative_to(package.parent).as_posix()
        # DVC's temporary copy of a workspace reaches its neighbours through links.
        name = name_of_source(path, self._root)
        is_near = Path(name).parts.count(os.pardir) <= _NEAR and common != Path(path.anchor)
        return name if is_near else path.as_posix()


def _is_part_of_machine(path: Path, common: Path) -> bool:
    """Whether a path outside the workspace is the system's, a cache, or published weights.

    `common` is the folder that it shares with the workspace.
    """
    if path == common:  # a folder above the workspace
        return True
    for folder in *_SYSTEM, *settings.WEIGHTS.get():
        if path.is_relative_to(folder) and not common.is_relative_to(folder):
            return True
    temporary = Path(tempfile.gettempdir())
    is_scratch = str(path).startswith(tuple(str(temporary / name) for name in _SCRATCH))
    if is_scratch and not common.parent.is_relative_to(temporary):
        return True
    return any(part.startswith(".") for part in path.relative_to(common).parts)


def name_of_source(file: Path, root: Path) -> str:
    """The path of a file from the workspace."""
    file, root = file.resolve(), root.resolve()
    base = root if file.is_relative_to(root) else checkout.original(root)
    return Path(os.path.relpath(file, base)).as_posix()


def locate(name: str, root: Path) -> Path | None:
    """The path that a name stands for; None if it belongs to a library or disk that is not here."""
    if name.startswith(LIBRARY):
        inside = Path(name.removeprefix(LIBRARY))
        folder = _library_folder(Path(inside.parts[0]).stem)
        return folder / inside if folder else None
    # DVC's temporary copy of a workspace has only the tracked files, and lies in another place.
    base = root if os.path.exists(root / name) else checkout.original(root)
    if not name.startswith((f"{os.pardir}/", "/")):
        return base / name
    path = Path(os.path.realpath(base / name))
    return path if path.parent.is_dir() else None


@functools.cache
def _library_folder(package: str) -> Path | None:
    """The folder from which Python imports a top-level name without help from a user's code."""
    if not package.isidentifier() or package in OUR_PACKAGES:
        return None
    for finder in sys.meta_path:
        if finder is PathFinder:
            spec = PathFinder.find_spec(package, _SEARCH_PATH)
        elif "editable" in getattr(finder, "__module__", "") + type(finder).__module__:
            spec = finder.find_spec(package, None)
        else:
            continue
        if spec and spec.origin:
            file = Path(spec.origin)
            return file.parents[1] if file.name == "__init__.py" else file.parent
    return None

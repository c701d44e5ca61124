"""Finds and imports a class that a recipe names, in a file or in an installed package.

Research code imports its neighbours by names such as `models` and `utils`, which this project or a
second repository also uses. So a file's modules hold their names only while they are being used.
"""

from __future__ import annotations

import ast
import functools
import importlib
import importlib.util
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from importlib.machinery import ModuleSpec, PathFinder
from pathlib import Path
from types import ModuleType

from pipelines.support import checkout, files
from pipelines.support.errors import VSRError

_MARKS = (".git", "params.yaml", "pyproject.toml", "setup.py", "requirements.txt")
"""What marks the top folder of a repository."""


def split(reference: str) -> tuple[str, str]:
    """Split `file.py:Class`, `module:Class` or `module.Class` into the place and the class."""
    place, _, name = reference.rpartition(":" if ":" in reference else ".")
    return place, name


def file_of(place: str, root: Path) -> Path | None:
    """The file that a place means in the workspace `root`; None for an installed module.

    Raises:
        VSRError: the file does not exist.
    """
    own = files.local(root / checkout.NETWORKS)
    if not place.endswith(".py"):
        return _module_file(own, place.removeprefix(f"{checkout.NETWORKS}.")) or (
            None if root == checkout.CODE else _module_file(root, place)
        )
    path = Path(place).expanduser()
    is_own = path.is_relative_to(checkout.NETWORKS)
    file = own / path.relative_to(checkout.NETWORKS) if is_own else root / path
    if not file.is_file():
        remedy = (
            f"move it into {checkout.NETWORKS}/, which all nodes get"
            if files.is_remote()
            else "give its path from the workspace"
        )
        raise VSRError(f"the file {place} does not exist: {remedy}.")
    return file.resolve()


def installed_files(module: str) -> list[Path]:
    """The Python files of the installed package that has a module; none if it is not installed."""
    spec = importlib.util.find_spec(module.partition(".")[0])
    if spec and spec.submodule_search_locations:
        folders = map(Path, spec.submodule_search_locations)
        return sorted(file for folder in folders for file in folder.rglob("*.py"))
    return [Path(spec.origin)] if spec and spec.origin and spec.has_location else []


class Repository:
    """A Python file with the files around it that it imports.

    Attributes:
        module: the file's dotted name.
        files: it and those files, by dotted name.
    """

    def __init__(self, file: Path) -> None:
        depth = max((level for level, _ in _imports(file)), default=0)
        base = next(folder for folder in file.parents[depth:] if not _is_package(folder))
        above = [base, *base.parents][:4]
        marked = (folder for folder in above if any((folder / mark).exists() for mark in _MARKS))
        top = next(marked, base.parent if base == file.parent else base)
        self._folders = [base, *(f for f in above[1 : above.index(top) + 1] if f != checkout.CODE)]
        self._homes: dict[str, Path] = {}  # the folder of each top-level module
        self._modules: dict[str, ModuleType] = {}
        self.module = ".".join(file.relative_to(base).with_suffix("").parts).removesuffix(
            ".__init__"
        )
        self.files: dict[str, Path] = {}
        self._follow(self.module)

    def _follow(self, name: str) -> None:
        top = name.partition(".")[0]
        if not name or name in self.files or top in sys.stdlib_module_names and self.files:
            return
        for folder in [self._homes[top]] if top in self._homes else self._folders:
            if file := _module_file(folder, name):
                self._homes[top] = folder
                self.files[name] = file
                parts = file.relative_to(folder).parts
                for level, imported in _imports(file):
                    self._follow(".".join([*parts[:-level], imported]))
                break
        self._follow(name.rpartition(".")[0])

    def find_spec(
        self, name: str, path: Sequence[str] | None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        """Find a top-level module of the repository, as an entry of `sys.meta_path`."""
        spec = PathFinder.find_spec(name, [str(self._homes[name])]) if name in self._homes else None
        if spec and spec.submodule_search_locations is not None:
            # A folder without `__init__.py` would be searched again, in `sys.path`.
            spec.submodule_search_locations = [str(self._homes[name] / name)]
        return spec

    @contextmanager
    def importing(self) -> Iterator[None]:
        """Give the repository's modules their names within the block; names that were free stay."""
        hidden = {name: sys.modules.pop(name) for name in self._loaded_modules()}
        taken = {name for name in self._homes if name in hidden or PathFinder.find_spec(name)}
        sys.modules.update(self._modules)
        sys.meta_path.insert(0, self)
        try:
            yield
        finally:
            sys.meta_path.remove(self)
            if self not in sys.meta_path:
                sys.meta_path.append(self)  # for imports inside `forward`
            self._modules = {name: sys.modules[name] for name in self._loaded_modules()}
            for name in self._modules:
                if name.partition(".")[0] in taken:
                    del sys.modules[name]
            sys.modules.update(hidden)

    def _loaded_modules(self) -> list[str]:
        return [name for name in list(sys.modules) if name.partition(".")[0] in self._homes]


_repository = functools.cache(Repository)


def source_files(reference: str, root: Path) -> list[Path]:
    """The file of a user's class or function, and the files around it that it imports.

    The list is empty for an installed module. Raises like `file_of`.
    """
    file = file_of(split(reference)[0], root)
    return list(_repository(file).files.values()) if file else []


@contextmanager
def importable(place: str, root: Path) -> Iterator[str]:
    """Yield the name by which a place can be imported within the block. Raises like `file_of`."""
    if file := file_of(place, root):
        with _repository(file).importing():
            yield _repository(file).module
    else:
        yield place


def _is_package(folder: Path) -> bool:
    return (folder / "__init__.py").is_file() and "." not in folder.name


def _module_file(folder: Path, name: str) -> Path | None:
    path = folder.joinpath(*name.split("."))
    return next(filter(Path.is_file, (path / "__init__.py", Path(f"{path}.py"))), None)


def _imports(file: Path) -> Iterator[tuple[int, str]]:
    """Yield the number of leading dots and the dotted name of all that a file imports."""
    try:
        tree = ast.parse(file.read_bytes())
    except (SyntaxError, ValueError):
        return  # importing the file reports it
    for node in ast.walk(tree):
        if isinstance(node, ast.Import):
            yield from ((0, alias.name) for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            source = f"{node.module}." if node.module else ""
            yield from ((node.level, source + alias.name) for alias in node.names)

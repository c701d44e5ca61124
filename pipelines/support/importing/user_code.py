"""Finds and imports a class that a recipe names, in a file or in an installed package.

Research code imports its neighbours by names such as `models` and `utils`, which this project or a
second repository also uses. So a file's modules hold their names only while they are being used.
"""

from __future__ import annotations

import ast
import functools
import sys
from collections import defaultdict
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from importlib.machinery import ModuleSpec, PathFinder
from pathlib import Path
from types import ModuleType

from pipelines.support import checkout
from pipelines.support.disk import files
from pipelines.support.errors import VSRError
from pipelines.support.importing import package_inits, snapshot

_MARKS = (".git", "params.yaml", "pyproject.toml", "setup.py", "requirements.txt")
"""What marks the top folder of a repository."""

BASICSR = "basicsr"
"""The package that is loaded like a repository even if it is installed: many repositories hold only
their networks, and import the rest from it."""

_modules: defaultdict[Path, dict[str, ModuleType]] = defaultdict(dict)
"""The loaded modules of each top-level module or package, by its path without `.py`. All files of a
repository share them, since a registry refuses a class that is defined a second time."""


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
        file = package_inits.module_file(own, place.removeprefix(f"{checkout.NETWORKS}."))
        if file is None and root != checkout.CODE:
            file = package_inits.module_file(root, place)
        return file
    path = Path(place).expanduser()
    is_own = path.is_relative_to(checkout.NETWORKS)
    file = own / path.relative_to(checkout.NETWORKS) if is_own else root / path
    if not snapshot.is_file(file):
        remedy = (
            f"move it into {checkout.NETWORKS}/, which all nodes get"
            if files.is_remote()
            else "give its path from the workspace"
        )
        raise VSRError(f"the file {place} does not exist: {remedy}.")
    return file.resolve()


def installed_files(module: str) -> list[Path]:
    """The Python files of the installed package that has a module; none if it is not installed."""
    spec = installed_spec(module.partition(".")[0])
    if spec and spec.submodule_search_locations:
        folders = map(Path, spec.submodule_search_locations)
        return sorted(file for folder in folders for file in folder.rglob("*.py"))
    return [Path(spec.origin)] if spec and spec.origin and spec.has_location else []


class Repository:
    """A Python file with the files around it that it imports.

    Args:
        file: the Python file.
        installed: whether it belongs to an installed BasicSR, whose neighbours are other packages.
        reserved: top-level names that never stand for a neighbour.

    Attributes:
        module: the file's dotted name.
        files: it and those files, by dotted name.
        homes: the folder of each top-level module among them.
        outside: the top-level names that they import from elsewhere, except Python's own.
        outside_modules: the dotted names of those imports.
    """

    def __init__(self, file: Path, installed: bool = False, reserved: tuple[str, ...] = ()) -> None:
        self._reserved = reserved
        depth = max((level for level, _ in imports_of(file)), default=0)
        base = next(folder for folder in file.parents[depth:] if not _is_package(folder))
        if base != file.parent and base.name == BASICSR and _completion_of(base):
            base = base.parent  # a part of BasicSR, without its `__init__.py`
        self._folders = [] if installed else _search_path(base, in_package=base != file.parent)
        dotted = ".".join(file.relative_to(base).with_suffix("").parts)
        self.module = dotted.removesuffix(".__init__")
        self.homes: dict[str, Path] = {}
        self.files: dict[str, Path] = {}
        self.outside: set[str] = set()
        self.outside_modules: set[str] = set()
        self._used_catalogues: set[str] = set()
        self._follow(self.module)
        if self.module in self.files:
            self._follow_catalogue(self.module)
        self.outside -= self.homes.keys()
        self.outside_modules = {
            name for name in self.outside_modules if name.partition(".")[0] in self.outside
        }

    def _follow(self, name: str) -> None:
        """Add the file of a dotted name, its packages, and all that they import."""
        top = name.partition(".")[0]
        if not name or name in self.files or top in sys.stdlib_module_names and self.files:
            return
        for folder in self._candidate_folders(top):
            if file := package_inits.module_file(folder, name):
                self.homes.setdefault(top, folder)
                self.files[name] = file
                if not package_inits.is_catalogue(file):
                    self._follow_imports(name)
                break
        else:
            self.outside.add(top)
            self.outside_modules.add(name)
        package, _, last = name.rpartition(".")
        self._follow(package)
        if name not in self.files and self._catalogue_defines(package, last):
            self._follow_catalogue(package)

    def _follow_imports(self, name: str) -> None:
        file = self.files[name]
        parts = name.split(".") + ["__init__"] * (file.name == "__init__.py")
        for level, imported in imports_of(file):
            self._follow(".".join([*parts[:-level], imported]))

    def _catalogue_defines(self, package: str, name: str) -> bool:
        if package not in self.files or not package_inits.is_catalogue(self.files[package]):
            return False
        return name == "*" or name in package_inits.defined_names(self.files[package])

    def _follow_catalogue(self, package: str) -> None:
        """Follow the imports of a catalogue, which matter only if code uses one of its names."""
        if package not in self._used_catalogues:
            self._used_catalogues.add(package)
            self._follow_imports(package)

    def _candidate_folders(self, top: str) -> list[Path]:
        if top in self._reserved:
            return []
        if top in self.homes:
            return self._layers(top)
        installed = _installed_folder(top) if top == BASICSR else None
        return [*self._folders, installed] if installed else self._folders

    def _layers(self, top: str) -> list[Path]:
        """The folders in which a top-level package's modules are looked up, its home first."""
        home = self.homes[top]
        installed = _completion_of(home / top) if top == BASICSR else None
        return [home, installed] if installed else [home]

    def find_spec(
        self, name: str, path: Sequence[str] | None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        """Find a module of the repository, as an entry of `sys.meta_path`."""
        top = name.partition(".")[0]
        if top not in self.homes:
            return None
        layers = self._layers(top)
        if name == top:
            spec = snapshot.find_spec(name, [str(layers[0])])
        elif path and any(map(Path(next(iter(path))).is_relative_to, layers)):
            spec = snapshot.find_spec(name, path)
        else:
            return None
        if spec is None or spec.submodule_search_locations is None:
            return spec
        if name == top or len(layers) > 1:
            # A folder without `__init__.py` would be searched again, in `sys.path`.
            folders = [layer.joinpath(*name.split(".")) for layer in layers]
            existing = [each for each in folders if each.is_dir()] or folders[:1]
            spec.submodule_search_locations = list(map(str, existing))
        if spec.origin and spec.origin.endswith("__init__.py"):
            spec.loader = package_inits.InitLoader(name, spec.origin)
        return spec

    @contextmanager
    def importing(self) -> Iterator[None]:
        """Give the repository's modules their names within the block; names that were free stay."""
        hidden = self._take_modules()
        taken = set()
        for top, home in self.homes.items():
            ours = _modules[home / top]
            if top in hidden and hidden[top] is ours.get(top):
                # They kept their names, and code may have imported more of them since.
                ours |= {name: hidden[name] for name in hidden if name.partition(".")[0] == top}
            elif top in hidden or PathFinder.find_spec(top):
                taken.add(top)
            sys.modules.update(ours)
        sys.meta_path.insert(0, self)
        without_bytecode = sys.dont_write_bytecode
        sys.dont_write_bytecode = True  # leaves no __pycache__ in a clone
        try:
            yield
        finally:
            sys.dont_write_bytecode = without_bytecode
            sys.meta_path.remove(self)
            if self not in sys.meta_path:
                sys.meta_path.append(self)  # for imports inside `forward`
            for name, module in self._take_modules().items():
                top = name.partition(".")[0]
                _modules[self.homes[top] / top][name] = module
                if top not in taken:
                    sys.modules[name] = module
            sys.modules.update(hidden)

    def _take_modules(self) -> dict[str, ModuleType]:
        """Remove all modules under the repository's top-level names from `sys.modules`."""
        names = [name for name in list(sys.modules) if name.partition(".")[0] in self.homes]
        return {name: sys.modules.pop(name) for name in names}

    def run_catalogues(self) -> bool:
        """Within `importing`, run the catalogues that were put off; False if there are none."""
        # BasicSR's outermost one would import its trainers and data sets too.
        names = [name for name in self.files if name != BASICSR]
        modules = [sys.modules[name] for name in names if name in sys.modules]
        return any([package_inits.run_catalogue(module) for module in modules])


def _search_path(base: Path, in_package: bool) -> list[Path]:
    """The folders in which a file's imports are looked up: `base`, and its parents up to the top."""
    above = [base, *base.parents][:4]
    top = base if in_package else base.parent
    for folder in above:
        if any((folder / mark).exists() for mark in _MARKS):
            top = folder
            break
    parents = above[1 : above.index(top) + 1]
    return [base, *(folder for folder in parents if folder != checkout.CODE)]


def installed_spec(package: str) -> ModuleSpec | None:
    """Find an installed top-level package, whatever repository holds its name at the moment."""
    for finder in sys.meta_path:
        if not isinstance(finder, Repository) and (spec := finder.find_spec(package, None)):
            return spec
    return None


def _installed_folder(package: str) -> Path | None:
    spec = installed_spec(package)
    return Path(spec.origin).resolve().parents[1] if spec and spec.origin else None


def _completion_of(basicsr: Path) -> Path | None:
    """The folder of the installed BasicSR, if a fork's `basicsr` has only the files that it changed."""
    return None if (basicsr / "utils").is_dir() else _installed_folder(BASICSR)


_repository = functools.cache(Repository)


def neighbours_of(network: Path) -> Repository:
    """The repository of a registered network's file, in which `models` is this project's."""
    return Repository(network, reserved=("models", "pipelines", "stages", "vsr"))


def repository_of(place: str, root: Path) -> Repository | None:
    """The repository that a place is imported from; None for an ordinary installed module.

    Raises like `file_of`.
    """
    if file := file_of(place, root):
        return _repository(file)
    folder = _installed_folder(BASICSR) if place.partition(".")[0] == BASICSR else None
    file = package_inits.module_file(folder, place) if folder else None
    return _repository(file, installed=True) if file else None


@contextmanager
def importable(place: str, root: Path) -> Iterator[str]:
    """Yield the name by which a place can be imported within the block. Raises like `file_of`."""
    if repository := repository_of(place, root):
        with repository.importing():
            yield repository.module
    else:
        yield place


def _is_package(folder: Path) -> bool:
    return snapshot.is_file(folder / "__init__.py") and "." not in folder.name


def imports_of(file: Path) -> Iterator[tuple[int, str]]:
    """Yield the number of leading dots and the dotted name of all that a file imports."""
    try:
        tree = ast.parse(snapshot.read(file))
    except SyntaxError, ValueError:
        return  # importing the file reports it
    for node in ast.walk(tree):
        if isinstance(node, ast.Import):
            yield from ((0, alias.name) for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            source = f"{node.module}." if node.module else ""
            yield from ((node.level, source + alias.name) for alias in node.names)

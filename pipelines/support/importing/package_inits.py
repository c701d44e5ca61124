"""Runs the `__init__.py` files of research code, so that one class loads without all the rest.

BasicSR and its forks fill their registries by importing every network, data set and trainer from
these files. That needs packages which the class never uses, and `basicsr.version`, which only
`setup.py` writes. It would also make a result depend on every file of the fork. Therefore:

- A *catalogue*, an `__init__.py` that imports the files of a folder by their computed names, runs
  only once code asks it for a name that it defines.
- In any `__init__.py`, an import that fails is skipped. Its error is raised if code asks for a name
  that is missing as a result.
"""

from __future__ import annotations

import ast
import importlib
import logging
import sys
from collections.abc import Iterator
from importlib.machinery import SourceFileLoader
from pathlib import Path
from types import ModuleType
from typing import Any

from pipelines.support.importing import snapshot

log = logging.getLogger(__name__)


def module_file(folder: Path, name: str) -> Path | None:
    """The file of a dotted name below a folder: a module, or the `__init__.py` of a package."""
    path = folder.joinpath(*name.split("."))
    return next(filter(snapshot.is_file, (path / "__init__.py", Path(f"{path}.py"))), None)


def is_catalogue(file: Path) -> bool:
    """Whether a file is a catalogue, or an `__init__.py` that imports all names of a catalogue."""
    if file.name != "__init__.py":
        return False
    if any(map(_imports_by_name, _statements(file))):
        return True
    return any(map(is_catalogue, _star_sources(file)))


def defined_names(file: Path) -> set[str]:
    """The names that a Python file defines or imports at its top level, read from its source."""
    names: set[str] = set()
    for statement in _statements(file):
        names.update(_bound_names(statement))
    for source in _star_sources(file):
        names |= defined_names(source)
    return names


class InitLoader(SourceFileLoader):
    """Loads the `__init__.py` of a package by the rules above."""

    def exec_module(self, module: ModuleType) -> None:
        package = _Package(module, Path(self.path))
        if is_catalogue(package.file):
            vars(module)["__getattr__"] = package.get_missing
        else:
            package.run()


def run_catalogue(module: ModuleType) -> bool:
    """Run a catalogue that has not run yet, and return whether `module` was one."""
    package = getattr(vars(module).get("__getattr__"), "__self__", None)
    if not isinstance(package, _Package) or package.has_run:
        return False
    package.run()
    return True


class _Package:
    """A package whose `__init__.py` runs statement by statement, perhaps later than its import."""

    def __init__(self, module: ModuleType, file: Path) -> None:
        self.module = module
        self.file = file
        self.has_run = False
        self._errors: dict[str, ImportError] = {}  # by the name that is missing

    def run(self) -> None:
        """Execute the file, and skip the imports that fail."""
        self.has_run = True
        namespace = vars(self.module)
        sys.audit(snapshot.IMPORT_EVENT, str(self.file))
        source = snapshot.read(self.file)
        if snapshot.current:
            snapshot.show_in_tracebacks(str(self.file), source)
        statements = ast.parse(source, str(self.file)).body
        # They change how the other statements are compiled, so each gets them.
        futures = [each for each in statements if getattr(each, "module", None) == "__future__"]
        for statement in statements:
            tree = ast.Module([*futures, statement], type_ignores=[])
            code = compile(tree, str(self.file), "exec", dont_inherit=True)
            try:
                exec(code, namespace)
            except ImportError as error:
                if _imports_by_name(statement):
                    self._import_each_file()
                elif not isinstance(statement, ast.Import | ast.ImportFrom):
                    raise
                self._skip(statement, error)
        if self._errors:
            namespace.setdefault("__getattr__", self.get_missing)

    def get_missing(self, name: str) -> Any:
        """The module's `__getattr__`, which Python calls for a name that the module lacks."""
        if not self.has_run:
            if module_file(self.file.parent, name):
                return importlib.import_module(f"{self.module.__name__}.{name}")
            # Not for any name: tools such as pickle probe every loaded module.
            if name == "__all__" or name in defined_names(self.file):
                self.run()
                return getattr(self.module, name)
        if name in self._errors:
            raise self._errors[name]
        raise AttributeError(f"module {self.module.__name__!r} has no attribute {name!r}")

    def _skip(self, statement: ast.stmt, error: ImportError) -> None:
        log.debug("%s, line %d is skipped: %s", self.file, statement.lineno, error)
        names = set(_bound_names(statement))
        if source := _star_source(statement, self.file):
            names |= defined_names(source)
        self._errors |= dict.fromkeys(names, error)

    def _import_each_file(self) -> None:
        """Import the files that a catalogue did not reach, because an earlier one failed."""
        for file in sorted(self.file.parent.glob("[!_]*.py")):
            try:
                importlib.import_module(f"{self.module.__name__}.{file.stem}")
            except ImportError as error:
                log.debug("%s is skipped: %s", file, error)


def _statements(file: Path) -> list[ast.stmt]:
    try:
        return ast.parse(snapshot.read(file)).body
    except SyntaxError, ValueError:
        return []  # importing the file reports it


def _imports_by_name(statement: ast.stmt) -> bool:
    """Whether a statement calls `import_module` in a loop or comprehension when it runs."""
    if isinstance(statement, ast.FunctionDef | ast.ClassDef):
        return False
    for node in ast.walk(statement):
        if isinstance(node, ast.For | ast.ListComp) and "import_module(" in ast.unparse(node):
            return True
    return False


def _bound_names(statement: ast.stmt) -> Iterator[str]:
    if isinstance(statement, ast.FunctionDef | ast.ClassDef):
        yield statement.name
        return
    for node in ast.walk(statement):
        if isinstance(node, ast.alias):
            yield node.asname or node.name.partition(".")[0]
        elif isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store):
            yield node.id


def _star_sources(file: Path) -> list[Path]:
    sources = [_star_source(statement, file) for statement in _statements(file)]
    return [source for source in sources if source and source != file]


def _star_source(statement: ast.stmt, file: Path) -> Path | None:
    """The file that a statement `from .name import *` in a package's `__init__.py` imports."""
    if not isinstance(statement, ast.ImportFrom) or statement.names[0].name != "*":
        return None
    if file.name != "__init__.py" or statement.level != 1 or not statement.module:
        return None
    return module_file(file.parent, statement.module)

"""Imports this project's `models` and `pipelines` where the user has packages of the same names.

Such a package is loaded from the same files as `vsr._private.models` or `vsr._private.pipelines`.
Its modules get an `__import__` of their own, which redirects their import statements. The user's
modules and `builtins` are not touched. Where both names are free, nothing is redirected.
"""

from __future__ import annotations

import builtins
import importlib
import importlib.util
import sys
from collections.abc import Sequence
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from pathlib import Path
from types import ModuleType
from typing import Any

_CODE = Path(__file__).resolve().parent.parent
_PREFIX = f"{__name__}."

__path__ = [str(_CODE)]  # makes this module the parent of the packages in that folder


def import_own(name: str) -> ModuleType:
    """Import a module of this project, such as `pipelines.api`, and never the user's of that name."""
    return importlib.import_module(_private_name(name))


def _is_free(package: str) -> bool:
    """Whether `import package` gives this project's package."""
    if package in sys.modules:
        file = getattr(sys.modules[package], "__file__", None)
    else:
        file = getattr(importlib.util.find_spec(package), "origin", None)
    return file is not None and Path(file).resolve().parent == _CODE / package


# `pipelines` imports `models`, so it cannot keep its name if `models` does not.
_PRIVATE = (
    ("models", "pipelines")
    if not _is_free("models")
    else ()
    if _is_free("pipelines")
    else ("pipelines",)
)


def _private_name(name: str) -> str:
    return _PREFIX + name if name.partition(".")[0] in _PRIVATE else name


def _import(
    name: str, globals: Any = None, locals: Any = None, fromlist: Any = (), level: int = 0
) -> ModuleType:
    """The `__import__` of private modules."""
    target = name if level else _private_name(name)
    module = builtins.__import__(target, globals, locals, fromlist, level)
    if fromlist or target == name:
        return module
    return sys.modules[_PREFIX + name.partition(".")[0]]  # `import a.b` binds `a`


class _Loader(SourceFileLoader):
    def exec_module(self, module: ModuleType) -> None:
        # Functions take their builtins from the module, so imports inside them are redirected too.
        vars(module)["__builtins__"] = {**vars(builtins), "__import__": _import}
        super().exec_module(module)


class _Finder:
    """Finds private modules as Python does, and gives them the redirecting loader."""

    def find_spec(
        self, name: str, path: Sequence[str] | None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        spec = PathFinder.find_spec(name, path) if name.startswith(_PREFIX) else None
        if spec and isinstance(spec.loader, SourceFileLoader):
            spec.loader = _Loader(name, spec.loader.path)
        return spec


if _PRIVATE:
    sys.meta_path.insert(0, _Finder())

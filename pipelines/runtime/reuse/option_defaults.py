"""Finds the default options of a network in its source, because importing it takes seconds."""

from __future__ import annotations

import ast
from contextlib import suppress
from pathlib import Path

from pipelines.support import checkout
from pipelines.support.errors import VSRError
from pipelines.support.importing import user_code


def find(root: Path, method: str, reference: str | None) -> dict[str, object]:
    """Return the default of each option of a network, read from the source of its constructor.

    Only literal defaults count, such as `channels=64`. Defaults of base classes and of installed
    packages are not found, so writing one of those out in a profile counts as an edit. The result
    is empty if the source cannot be found or parsed.

    Args:
        root: the workspace.
        method: the network's name in the recipes.
        reference: the `class` of its profile, such as `networks/mine.py:Net`; None for a network
            that registers itself.
    """
    # Whatever is wrong with the file is reported by the stage that imports it.
    with suppress(VSRError, OSError, SyntaxError, ValueError):
        if reference is None:
            return _defaults_of_registered_network(root, method)
        place, name = user_code.split(reference)
        if file := user_code.file_of(place, root):
            for definition in _definitions(file):
                if definition.name == name:
                    return _literal_defaults(definition)
    return {}


def _defaults_of_registered_network(root: Path, method: str) -> dict[str, object]:
    file = root / checkout.NETWORKS / f"{method}.py"
    if not file.is_file():
        file = checkout.CODE / "models" / f"{method}.py"
    for definition in _definitions(file):
        if f"register({method!r})" in map(ast.unparse, definition.decorator_list):
            return _literal_defaults(definition)
    return {}


def _definitions(file: Path) -> list[ast.ClassDef | ast.FunctionDef]:
    statements = ast.parse(file.read_bytes()).body
    return [each for each in statements if isinstance(each, ast.ClassDef | ast.FunctionDef)]


def _literal_defaults(definition: ast.ClassDef | ast.FunctionDef) -> dict[str, object]:
    """The literal defaults of a function's parameters, or of those of a class's `__init__`."""
    if isinstance(definition, ast.ClassDef):
        for member in definition.body:
            if isinstance(member, ast.FunctionDef) and member.name == "__init__":
                return _literal_defaults(member)
        return {}
    signature = definition.args
    # Defaults belong to the last parameters.
    positional = zip(reversed(signature.args), reversed(signature.defaults), strict=False)
    keywords = zip(signature.kwonlyargs, signature.kw_defaults, strict=True)
    defaults = {}
    for parameter, default in (*positional, *keywords):
        if default is not None:
            with suppress(ValueError, TypeError):  # it is an expression
                defaults[parameter.arg] = ast.literal_eval(default)
    return defaults

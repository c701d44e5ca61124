"""Reads the classes and functions of a Python file, without running it."""

from __future__ import annotations

import ast
import copy
import re
import warnings
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cache
from pathlib import Path

from pipelines.support.disk import digests

BODY = "body"
"""The key for a definition's code outside its methods: bases and attributes, or a function."""


@dataclass(frozen=True)
class Definition:
    """A class or function at the top level of a file.

    Attributes:
        registered: its (registry, name) pairs, such as ("ARCH", "EDVR").
        module: its file's import path, if that belongs to the installed BasicSR.
    """

    node: ast.ClassDef | ast.FunctionDef
    file: Path
    registered: frozenset[tuple[str, str]]
    module: str | None

    @property
    def name(self) -> str:
        return self.node.name

    @property
    def bases(self) -> list[str]:
        """The names of its base classes, without their modules."""
        return [ast.unparse(base).rpartition(".")[2] for base in getattr(self.node, "bases", ())]

    @property
    def methods(self) -> dict[str, ast.FunctionDef]:
        """Its methods by name. A function has none."""
        if isinstance(self.node, ast.FunctionDef):
            return {}
        return {node.name: node for node in self.node.body if isinstance(node, ast.FunctionDef)}

    def accepts(self, keyword: str) -> bool:
        """Whether its constructor may take this keyword; true if it inherits its constructor."""
        if "__init__" not in self.methods:
            return True
        arguments = self.methods["__init__"].args
        names = [argument.arg for argument in (*arguments.args, *arguments.kwonlyargs)]
        return arguments.kwarg is not None or keyword in names

    def digests(self) -> dict[str, str]:
        """A short hash of each method and of `BODY`, without comments, layout and messages."""
        rest = copy.copy(self.node)
        rest.decorator_list = []
        if self.methods:
            rest.body = [node for node in rest.body if not isinstance(node, ast.FunctionDef)]
        return {name: _digest(node) for name, node in {BODY: rest, **self.methods}.items()}


def _digest(code: ast.AST) -> str:
    return digests.of_text(ast.unparse(_WithoutProse().visit(copy.deepcopy(code))))[:8]


class _WithoutProse(ast.NodeTransformer):
    """Removes docstrings and messages, which versions reword, and whose quotes depend on Python."""

    def visit_JoinedStr(self, node: ast.JoinedStr) -> ast.AST:
        return ast.Constant("")

    def visit_Constant(self, node: ast.Constant) -> ast.AST:
        is_prose = isinstance(node.value, str) and len(node.value.split()) > 1
        return ast.Constant("") if is_prose else node

    def visit_Expr(self, node: ast.Expr) -> ast.AST | None:
        return None if isinstance(node.value, ast.Constant) else self.generic_visit(node)

    def visit_Tuple(self, node: ast.Tuple) -> ast.AST:
        # Versions of Python differ in where they write the parentheses of a tuple.
        return self.generic_visit(ast.List(node.elts, node.ctx))


def definitions_of(file: Path, module: str | None) -> list[Definition]:
    """Return a file's classes and functions; none if it is not valid Python.

    As in Python, the last of several with one name counts.
    """
    statements = _statements(file)
    # Besides decorators, there is the form `ARCH_REGISTRY.register(Class)`.
    calls = [statement.value for statement in statements if isinstance(statement, ast.Expr)]
    found = {}
    for node in statements:
        if not isinstance(node, ast.ClassDef | ast.FunctionDef):
            continue
        registrations = list(node.decorator_list)
        for call in calls:
            if isinstance(call, ast.Call) and node.name in map(ast.unparse, call.args):
                registrations.append(call)
        names = (_registration(each, node.name) for each in registrations)
        found[node.name] = Definition(node, file, frozenset(filter(None, names)), module)
    return list(found.values())


def imported_names(file: Path) -> set[str]:
    """Every part of the names that a file imports: `from a.b import c` gives a, b and c.

    PyTorch's are left out, since it has a module `lr_scheduler` too.
    """
    names: set[str] = set()
    for statement in _statements(file):
        if isinstance(statement, ast.Import | ast.ImportFrom):
            for alias in statement.names:
                module = getattr(statement, "module", None)
                parts = (f"{module}.{alias.name}" if module else alias.name).split(".")
                if parts[0] != "torch":
                    names.update(parts)
    return names


def _statements(file: Path) -> list[ast.stmt]:
    try:
        return _parse(file.read_bytes()).body
    except OSError, SyntaxError, ValueError:
        return []


@cache
def _parse(source: bytes) -> ast.Module:
    with warnings.catch_warnings(action="ignore"):  # of invalid escapes in docstrings
        return ast.parse(source)


def _registration(call: ast.expr, name: str) -> tuple[str, str] | None:
    """The (registry, name) that `ARCH_REGISTRY.register(...)` gives a class; None for other code."""
    if not isinstance(call, ast.Call):
        return None
    match = re.search(r"([A-Z]+)_REGISTRY\.register$", ast.unparse(call.func))
    if match is None:
        return None
    for keyword in call.keywords:
        if keyword.arg == "suffix" and isinstance(keyword.value, ast.Constant):
            name = f"{name}_{keyword.value.value!s}"
    return match[1], name


def names_in(code: ast.AST) -> Iterator[str]:
    """Yield the identifiers in some code, and its strings of one word, which may name modules."""
    for node in ast.walk(code):
        if isinstance(node, ast.Name):
            yield node.id
        elif isinstance(node, ast.Attribute):
            yield node.attr
        elif isinstance(node, ast.Constant) and " " not in str(node.value):
            yield str(node.value)


def strings_in(code: ast.AST) -> set[str]:
    """The string literals in some code. Among them are the keys of the options that it reads."""
    constants = [node.value for node in ast.walk(code) if isinstance(node, ast.Constant)]
    return {value for value in constants if isinstance(value, str)}

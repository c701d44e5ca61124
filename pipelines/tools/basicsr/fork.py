"""Finds the classes of a fork of BasicSR by their registered names, and resolves its paths.

The fork's files are parsed, never imported. Some forks contain BasicSR. Others hold only `archs/`
and `models/`, and import the installed package `basicsr`, which is then searched too.
"""

from __future__ import annotations

import ast
import copy
import importlib.util
import os
import re
import warnings
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Literal

from pipelines.support.disk import digests
from pipelines.support.errors import VSRError, unknown
from pipelines.tools.basicsr.account import Section

Registry = Literal["ARCH", "MODEL", "DATASET", "LOSS"]

PACKAGE = "basicsr"
_CODE_FOLDERS = ("archs", "models", "losses", "data")
_FARTHEST = 2
"""The most `..` that a relative path begins with. A path that would need more stays absolute."""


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
    def methods(self) -> list[str]:
        return [node.name for node in self.node.body if isinstance(node, ast.FunctionDef)]

    def accepts(self, keyword: str) -> bool:
        """Whether its constructor may take a keyword. If it has no own constructor, it may."""
        for node in self.node.body:
            if isinstance(node, ast.FunctionDef) and node.name == "__init__":
                names = [argument.arg for argument in (*node.args.args, *node.args.kwonlyargs)]
                return node.args.kwarg is not None or keyword in names
        return True

    def digest(self) -> str:
        """A short hash of its code, which ignores comments, layout, messages and registration."""
        node = copy.deepcopy(self.node)
        node.decorator_list = []
        return digests.of_text(ast.unparse(_WithoutProse().visit(node)))[:8]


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


def root_of(option_file: Path) -> Path:
    """Return the folder of the fork that holds an option file, or else the working directory.

    Raises:
        VSRError: neither has BasicSR's folders of code.
    """
    for folder in (*option_file.resolve().parents[:5], Path.cwd()):
        if _packages(folder):
            return folder
    raise VSRError(
        f"no folder above {option_file} holds `archs` or `basicsr/archs`: name the folder of its "
        "repository with --fork."
    )


class Fork:
    """A repository that is built on BasicSR, as seen from a workspace.

    Attributes:
        root: its top folder, from which the option file's relative paths start.
        has_basicsr: whether BasicSR's own classes were found, in it or installed.

    Raises:
        VSRError: `root` is not a folder.
    """

    def __init__(self, root: Path, workspace: Path) -> None:
        if not root.is_dir():
            raise VSRError(f"{root} is not a folder: give --fork the top folder of the repository.")
        self.root = root.resolve()
        self._workspace = workspace.resolve()
        self._definitions: list[Definition] = []
        for package in _packages(self.root):
            self._definitions += _definitions_in(package, is_installed=False)
        self.has_basicsr = (self.root / PACKAGE / "models").is_dir()
        if not self.has_basicsr and (installed := _installed_package()):
            self._definitions += _definitions_in(installed, is_installed=True)
            self.has_basicsr = True

    def registered(self, registry: Registry, name: str) -> Definition | None:
        """Find a class as BasicSR's registry would; None if there is none.

        Forks of releases before 1.3.3 have no registry, so a class of that name counts too.

        Raises:
            VSRError: two files of the fork register the name.
        """
        for spelling in name, f"{name}_{PACKAGE}":
            found = [each for each in self._definitions if (registry, spelling) in each.registered]
            # BasicSR imports only files such as `edvr_arch.py`, so copies beside them do not count.
            imported = [each for each in found if each.file.stem.endswith(f"_{registry.lower()}")]
            own = [each for each in imported or found if each.module is None]
            if len(own) > 1:
                raise VSRError(f"{own[0].file} and {own[1].file} both register {name}: remove one.")
            if found:
                return (own or found)[0]
        return self.named(name)

    def required(self, registry: Registry, section: Section, target: str) -> Definition:
        """Find the class that a section's `type` names, which is carried over to our key `target`.

        Raises:
            VSRError: there is no such class.
        """
        name = section.take("type", str, target)
        if found := self.registered(registry, name):
            return found
        if not self.has_basicsr:
            raise section.refusal(
                "type",
                f"is {name}, which {self.root} does not define, and BasicSR is not installed: run "
                "`pip install --no-deps basicsr`, or name the repository with --fork",
            )
        names = [each.name for each in self._definitions if registry in dict(each.registered)]
        raise section.refusal("type", f"names an {unknown('class', name, names)}".rstrip("."))

    def named(self, name: str) -> Definition | None:
        """Find a class or function by its own name, preferring the fork's; None if there is none."""
        return next((each for each in self._definitions if each.name == name), None)

    def ancestry(self, definition: Definition) -> list[Definition]:
        """Return a class, followed by those of its base classes that can be found, nearest first."""
        line = [definition]
        for member in line:
            for base in map(self.named, member.bases):
                if base and base not in line:
                    line.append(base)
        return line

    def mentions(self, definition: Definition, word: str) -> bool:
        """Whether a word occurs in a name within a class, or within any code that the class names.

        If it does not, none of the class's parameters can have the word in its name.
        """
        reached = [definition]
        for member in reached:
            names = set(_names_in(member.node))
            if any(word in name for name in names):
                return True
            for other in self._definitions:
                if other.name in names and other not in reached:
                    reached.append(other)
        return False

    def reference(self, definition: Definition) -> str:
        """Name a class as params.yaml does: `file.py:Class`, or its import path if installed."""
        if definition.module:
            return f"{definition.module}.{definition.name}"
        return f"{self.from_workspace(definition.file)}:{definition.name}"

    def path(self, section: Section, key: str, target: str) -> Path:
        """Take a key that holds a path, and return it as an absolute one.

        Backslashes become slashes. A path that does not exist is noted as something to do.

        Raises:
            VSRError: the key is missing, or the path cannot be one of this machine.
        """
        text = section.take(key, str, target)
        if re.search(r"[\x00-\x1f\x85\xa0]", text):
            raise section.refusal(
                key, f"is {text!r}, since double quotes make `\\` an escape: write the path with /"
            )
        if re.match(r"[A-Za-z]:[\\/]|\\\\", text):
            raise section.refusal(
                key, f"is the Windows path {text}: write where that is on this machine"
            )
        path = Path(os.path.normpath(self.root / os.path.expanduser(text.replace("\\", "/"))))
        if not os.path.exists(path):
            section.account.to_do.append(
                f"{self.from_workspace(path)} does not exist ({section.name(key)})."
            )
        return path

    def from_workspace(self, path: Path) -> str:
        """Write a path for params.yaml: relative if it is near the workspace, else absolute."""
        relative = Path(os.path.relpath(path, self._workspace))
        shared = Path(os.path.commonpath([path, self._workspace]))
        is_near = relative.parts.count(os.pardir) <= _FARTHEST and shared != shared.parent
        return (relative if is_near else path).as_posix()


def _packages(root: Path) -> list[Path]:
    """The folders that hold a fork's `archs`: the root itself, or folders directly in it."""
    found = []
    for pattern in "archs", "*/archs", "*/models/archs":
        for archs in sorted(root.glob(pattern)):
            top = archs.relative_to(root).parts[0]
            found.append(root if top == "archs" else root / top)
    return list(dict.fromkeys(found))


def _installed_package() -> Path | None:
    spec = importlib.util.find_spec(PACKAGE)  # this does not run a top-level package
    if spec is None or not spec.submodule_search_locations:
        return None
    folder = Path(next(iter(spec.submodule_search_locations)))
    return folder if (folder / "models").is_dir() else None


def _definitions_in(package: Path, is_installed: bool) -> Iterator[Definition]:
    for name in _CODE_FOLDERS:
        # Not at any depth, because `data` may hold a data set.
        folder = package / name
        for file in sorted([*folder.glob("*.py"), *folder.glob("*/*.py")]):
            parts = file.relative_to(package.parent).with_suffix("").parts
            yield from _definitions_of(file, ".".join(parts) if is_installed else None)


def _definitions_of(file: Path, module: str | None) -> Iterator[Definition]:
    """Yield a file's classes and functions; none if it is not valid Python."""
    try:
        statements = _parse(file.read_bytes()).body
    except (OSError, SyntaxError, ValueError):
        return
    # Besides decorators, there is the form `ARCH_REGISTRY.register(Class)`.
    calls = [statement.value for statement in statements if isinstance(statement, ast.Expr)]
    for node in statements:
        if not isinstance(node, ast.ClassDef | ast.FunctionDef):
            continue
        registrations = list(node.decorator_list)
        for call in calls:
            if isinstance(call, ast.Call) and node.name in map(ast.unparse, call.args):
                registrations.append(call)
        names = (_registration(each, node.name) for each in registrations)
        yield Definition(node, file, frozenset(filter(None, names)), module)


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


def _names_in(code: ast.AST) -> Iterator[str]:
    """Yield the identifiers in some code, and its strings of one word, which may name modules."""
    for node in ast.walk(code):
        if isinstance(node, ast.Name):
            yield node.id
        elif isinstance(node, ast.Attribute):
            yield node.attr
        elif isinstance(node, ast.Constant) and " " not in str(node.value):
            yield str(node.value)

"""Works out which files a Python file reads, from the paths that it builds. Nothing is run.

Each expression that may be a path becomes a glob pattern: `Path("kernels") / f"x{scale}.txt"` becomes
`kernels/x*.txt`. A word alone is no path, so `checkpoint["config"]` does not name a folder `config`.
"""

from __future__ import annotations

import ast
import glob
import os
import re
from collections.abc import Collection, Iterator
from contextlib import suppress
from pathlib import Path

_UNKNOWN = "\0"
"""Stands for a part of a path that only the running code knows."""

_JOIN = {"Path", "join", "joinpath", "str", "fspath", "abspath", "realpath", "normpath"}
_KEEP = {"resolve", "absolute", "expanduser", "as_posix"}
_LIST = {"listdir": "*", "scandir": "*", "iterdir": "*", "walk": "**/*", "from_pretrained": "**/*"}
"""Functions that are given a folder, with the pattern of the files that they reach in it."""
_OPEN = re.compile(r"open|read.*|load.*|imread|fromfile|genfromtxt|safe_open")
_WRITE = re.compile(r"(save|dump|write).*|imwrite")


def files_read_by(source: Path, root: Path, values: Collection[str]) -> set[Path]:
    """The existing files whose paths a Python file builds, relative to the workspace `root`.

    Args:
        source: the Python file.
        root: the folder in which the code runs.
        values: the values of the code's options. If a file's whole name is computed, as in
            `f"config/{name}.yaml"`, only these, the code's own strings and numbers are tried.
    """
    try:
        tree = ast.parse(source.read_bytes())
    except SyntaxError, ValueError:  # importing the file reports it
        return set()
    paths = _Paths(tree, os.path.relpath(source, root))
    words = {*values, *paths.strings}
    found = set()
    for pattern in set(paths.patterns(tree)):
        if not re.search(r"\w", pattern):  # such as `a / b`, which may be no path at all
            continue
        wanted = Path(pattern)
        for name in glob.glob(re.sub(f"{_UNKNOWN}+", "*", pattern), root_dir=root, recursive=True):
            path = Path(os.path.normpath(name))
            is_named = path.name in words or path.stem in words or path.stem.isdigit()
            if _is_computed(wanted.stem) and not is_named:
                continue
            if _is_computed(wanted.parent.name) and path.parent.name not in words:
                continue
            if (root / path).is_file():
                found.add(path)
    return found


def _is_computed(part: str) -> bool:
    return set(part) == {_UNKNOWN}


class _Paths:
    """Turns the expressions of one parsed file into glob patterns."""

    def __init__(self, tree: ast.AST, file: str) -> None:
        self.strings: set[str] = set()
        self._assigned: dict[str, ast.expr] = {"__file__": ast.Constant(file)}
        for node in ast.walk(tree):
            if isinstance(node, ast.Constant) and isinstance(node.value, str):
                self.strings.add(node.value)
            elif isinstance(node, ast.Assign):
                self._assigned[ast.unparse(node.targets[0])] = node.value

    def patterns(self, node: ast.AST) -> Iterator[str]:
        """Yield a pattern for each path in a part of the code, but not for the parts of a path."""
        if isinstance(node, ast.Call):
            if _writes(node):
                return
            if _OPEN.fullmatch(_function_name(node)):  # here even a bare word is a path
                yield from map(self._pattern, _operands(node)[:2])
        if isinstance(node, ast.expr):
            pattern = self._pattern(node)
            lists_workspace = os.path.normpath(pattern) in _LIST.values()
            if re.search(r"[./]", pattern) and not lists_workspace:
                yield pattern
                if _UNKNOWN not in pattern:
                    return
        for child in ast.iter_child_nodes(node):
            yield from self.patterns(child)

    def _pattern(self, node: ast.expr) -> str:
        name = ast.unparse(node) if isinstance(node, ast.Name | ast.Attribute) else ""
        if name in self._assigned:
            value = self._assigned.pop(name)  # `path = path / "x"` must not recurse
            pattern = self._pattern(value)
            self._assigned[name] = value
            return pattern
        match node:
            case ast.Constant(value=str(text)):
                return glob.escape(text)
            case ast.JoinedStr(values=parts):
                return "".join(map(self._pattern, parts))
            case ast.FormattedValue(value=value):
                return self._pattern(value)
            case ast.BinOp(left=left, op=ast.Add(), right=right):
                return self._pattern(left) + self._pattern(right)
            case ast.BinOp(left=left, op=ast.Div(), right=right):
                return os.path.join(self._pattern(left), self._pattern(right))
            case ast.Attribute(value=value, attr="parent"):
                return _parent(self._pattern(value))
            case ast.Subscript(ast.Attribute(value, "parents"), ast.Constant(int(level))):
                return os.path.normpath(self._pattern(value) + "/.." * (level + 1))
            case ast.Call():
                with suppress(IndexError):  # another function of that name
                    return self._pattern_of_call(node)
        return _UNKNOWN

    def _pattern_of_call(self, call: ast.Call) -> str:
        name = _function_name(call)
        if name not in {*_JOIN, *_KEEP, *_LIST, "dirname", "with_name", "format", "glob", "rglob"}:
            return _UNKNOWN
        arguments = [self._pattern(argument) for argument in call.args]
        owner = self._pattern(call.func.value) if isinstance(call.func, ast.Attribute) else _UNKNOWN
        if name in _KEEP:
            return owner
        if name == "format":
            return re.sub(r"\{[^}]*\}", _UNKNOWN, owner)
        if name == "dirname":
            return _parent(arguments[0])
        if name == "with_name":
            return os.path.join(_parent(owner), arguments[0])
        if name in _LIST:
            return os.path.join(arguments[0] if arguments else owner, _LIST[name])
        if name in ("glob", "rglob"):
            folder = "" if ast.unparse(call.func) in ("glob", "glob.glob") else owner
            unescaped = re.sub(r"\[([*?[])\]", r"\1", arguments[0])
            return os.path.join(folder, "**" if name == "rglob" else "", unescaped)
        return os.path.join(owner if name == "joinpath" else "", arguments[0], *arguments[1:])


def _parent(pattern: str) -> str:
    return _UNKNOWN if pattern == _UNKNOWN else os.path.dirname(pattern)


def _function_name(call: ast.Call) -> str:
    return str(getattr(call.func, "attr", getattr(call.func, "id", "")))


def _operands(call: ast.Call) -> list[ast.expr]:
    """The object whose method is called, if any, and then the arguments."""
    return [call.func.value, *call.args] if isinstance(call.func, ast.Attribute) else call.args


def _writes(call: ast.Call) -> bool:
    if _function_name(call) != "open":
        return bool(_WRITE.fullmatch(_function_name(call)))
    for argument in [*call.args, *(keyword.value for keyword in call.keywords)]:
        if isinstance(argument, ast.Constant) and re.fullmatch("[wax][bt]?", str(argument.value)):
            return True
    return False

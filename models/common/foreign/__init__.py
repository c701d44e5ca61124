"""Inspects foreign code: modules that were written for plain PyTorch, outside this package.

This file tells foreign code from ours, and explains its errors. `guard.py` keeps the calls of a
foreign network independent of each other, by means of `state.py` and `generators.py`.
"""

from __future__ import annotations

import ast
import functools
import inspect
import linecache
import re
import sys
import sysconfig
import traceback
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import torch
from torch import Tensor

_MODELS = Path(__file__).resolve().parents[2]
_TORCH = Path(torch.__file__).resolve().parent
_NOT_FOREIGN = _TORCH, _MODELS, _MODELS.with_name("pipelines"), _MODELS.with_name("stages")

PADDING = "if its sides must be a multiple of some number, set `pad_to` to that"
"""The remedy for the most common failure on frames of a new size."""

_WRONG_CHANNELS = re.compile(r"to have (\d+) channels, but got (\d+) channels")

_KNOWN_PACKAGES = {"torch", "models", "vsr", *sys.stdlib_module_names} - {"importlib", "ctypes"}
_LOW_LEVEL = re.compile(
    r"view(_as.*)?|as_strided.*|is_contiguous|data(_ptr)?|.*storage.*|numpy|resize_|set_"
    r"|autograd|.*enable_grad|func|vmap|jit|fx|ao|compile|ops|utils|type|__class__"
)
"""Names through which code can depend on strides, on the classes of layers, or on their kernels."""


def is_ours(module_type: type) -> bool:
    """Whether a class is defined in a file of this package."""
    file = _file_of(module_type)
    return file is not None and file.is_relative_to(_MODELS)


def ignores_layout(module_type: type) -> bool:
    """Whether the source of a class shows that it works with channels-last tensors and our kernels.

    The files of the class and of its bases may import only PyTorch, this project and the standard
    library, and use no name of `_LOW_LEVEL`. Unlike a trial, this covers every branch.
    """
    files = {_file_of(base) for base in module_type.__mro__[:-1] if not is_ours(base)}
    return all(file and (file.is_relative_to(_TORCH) or _is_high_level(file)) for file in files)


_resolved = functools.cache(Path.resolve)


def _file_of(module_type: type) -> Path | None:
    try:
        return _resolved(Path(inspect.getfile(module_type)))
    except TypeError, OSError:  # defined in a notebook, or in an extension
        return None


@functools.cache
def _is_high_level(file: Path) -> bool:
    try:
        tree = ast.parse(file.read_bytes())
    except OSError, SyntaxError, ValueError:
        return False
    names: list[str] = []
    for node in ast.walk(tree):
        if isinstance(node, ast.Import | ast.ImportFrom):
            source = f"{'.' * node.level}{node.module}." if isinstance(node, ast.ImportFrom) else ""
            for alias in node.names:
                package, *rest = (source + alias.name).split(".")
                # The user's other files can be imported as modules of `models`.
                is_theirs = package == "models" and rest and rest[0] not in _names_in_models()
                if package not in _KNOWN_PACKAGES or is_theirs:
                    return False
                names += rest
        elif isinstance(node, ast.Attribute | ast.Name):
            names.append(node.attr if isinstance(node, ast.Attribute) else node.id)
    return not any(map(_LOW_LEVEL.fullmatch, names))


def _names_in_models() -> set[str]:
    package = sys.modules[__name__.removesuffix(".common.foreign")]
    return {*package.__all__, *(path.stem for path in _MODELS.iterdir())}


def is_foreign_file(file: str) -> bool:
    """Whether a file of a traceback belongs neither to Python, nor to PyTorch, nor to this project."""
    path = Path(file).resolve()
    of_python = path.is_relative_to(Path(sysconfig.get_path("stdlib")).resolve())
    return not (
        file.startswith("<")
        or (of_python and "site-packages" not in path.parts)
        or any(map(path.is_relative_to, _NOT_FOREIGN))
    )


def is_foreign_class(class_: type) -> bool:
    """Whether a class belongs neither to Python, nor to PyTorch, nor to this project."""
    return _is_foreign_class(class_)


@functools.cache
def _is_foreign_class(class_: type) -> bool:
    file = file_of_class(class_)
    if file is None:
        return class_.__module__.partition(".")[0] not in {"torch", *sys.stdlib_module_names}
    return is_foreign_file(file) or class_.__module__ == "__main__"


def file_of_class(class_: type) -> str | None:
    """The file that defines a class; None if it is compiled, or was defined in a notebook."""
    file = source_of(class_) or _file_of(class_)
    return None if file is None else str(file)


def source_of(class_: type) -> str | None:
    """The file in which the methods of a class are written; None if it has none of its own.

    Unlike `inspect.getfile`, this works while another module has the name of the class's module.
    """
    for value in vars(class_).values():
        if inspect.isfunction(value) and value.__module__ == class_.__module__:
            file = inspect.unwrap(value).__code__.co_filename
            if not file.startswith("<"):  # as for the generated methods of a dataclass
                return str(file)
    return None


def remedy_for(error: BaseException) -> str:
    """What to do about an exception that a foreign network raised while it restored frames."""
    if channels := _WRONG_CHANNELS.search(str(error)):
        if channels[2] != "3":
            return "correct the numbers of channels in its layers or options"
        return (
            f"it gets 3 channels, RGB, but takes {channels[1]}: change its options, or wrap it in a "
            "module that converts from and to RGB"
        )
    if re.search(r"\b(CUDA|NVIDIA|cuda)\b", str(error)):
        return "run it on a GPU, or create its tensors on the device of its input"
    about_sizes = re.search(r"size|shape|dimension|divisible|multiple", str(error), re.IGNORECASE)
    return PADDING if about_sizes or isinstance(error, AssertionError) else "correct that"


def explain(error: BaseException) -> str:
    """Describe an exception in one line, with the foreign line of code that led to it, if any.

    The shapes of the tensors that this line names are added. A user's file is preferred to an
    installed library.
    """
    message = " ".join(str(error).split()).rstrip(".")
    if isinstance(error, SyntaxError):
        return f"SyntaxError: {message}"  # it names its place
    frames = [
        (frame, line)
        for frame, line in traceback.walk_tb(error.__traceback__)
        if is_foreign_file(frame.f_code.co_filename)
    ]
    if not frames:
        return message
    users = [entry for entry in frames if "site-packages" not in entry[0].f_code.co_filename]
    frame, line = (users or frames)[-1]
    file = frame.f_code.co_filename
    tensors = {name: value for name, value in frame.f_locals.items() if isinstance(value, Tensor)}
    named = [word for word in re.findall(r"\w+", linecache.getline(file, line)) if word in tensors]
    shapes = "".join(
        f", {name} is {tuple(tensors[name].shape)}"
        for name in dict.fromkeys(named or [*tensors][:3])
    )
    return f"{type(error).__name__}: {message} ({file}, line {line}{shapes})"


@contextmanager
def explained(failure: str, remedy: str = "correct that") -> Iterator[None]:
    """Turn any exception in the block into a `ValueError`: `failure`, `explain`, then `remedy`."""
    try:
        yield
    except (Exception, SystemExit) as error:  # scripts parse their arguments when they are imported
        raise ValueError(f"{failure}: {explain(error)}; {remedy}.") from error

"""Converts the arguments of the Python API to their declared types, as typer does for commands."""

from __future__ import annotations

import functools
import inspect
import math
import os
import reprlib
from collections.abc import Callable, Iterable, Sequence
from decimal import Decimal
from numbers import Integral, Real
from pathlib import Path
from types import NoneType, UnionType
from typing import Any, get_args, get_type_hints

from pipelines.support.errors import VSRError

_DESCRIPTIONS: dict[object, str] = {
    bool: "True or False",
    int: "a whole number that is not negative",
    float: "a finite number",
    str: "a string",
    Path: "a path",
    Sequence[str]: "a name or a list of names",
    Iterable[str]: "a name or a list of names",
}


def converting[**Arguments, Result](
    function: Callable[Arguments, Result],
) -> Callable[Arguments, Result]:
    """A decorator that passes every argument through `convert`."""
    signature, types = inspect.signature(function), get_type_hints(function)

    @functools.wraps(function)
    def call(*values: Arguments.args, **named: Arguments.kwargs) -> Result:
        bound = signature.bind(*values, **named)
        for name, value in bound.arguments.items():
            bound.arguments[name] = convert(name, value, types[name])
        return function(*bound.args, **bound.kwargs)

    return call


def convert_fields(options: object) -> None:
    """Pass every field of a frozen dataclass through `convert`, in place."""
    for name, declared in get_type_hints(type(options)).items():
        object.__setattr__(options, name, convert(name, getattr(options, name), declared))


def convert(name: str, value: Any, declared: Any) -> Any:
    """Return the argument `name` as its declared type, or as a member of a declared union.

    Strings and paths stand for each other, and one name for a list of names. A number, a size
    (height, width) or a `torch.device` becomes the text that a command takes. Generic types other
    than lists of names are not checked.

    Raises:
        VSRError: the value cannot be converted.
    """
    kinds = get_args(declared) if isinstance(declared, UnionType) else (declared,)
    if value is None and NoneType in kinds:
        return None
    if getattr(value, "ndim", None) == 0:  # a scalar of NumPy or PyTorch
        value = value.item()
    kinds = tuple(kind for kind in kinds if kind is not NoneType)
    for kind in kinds:
        if kind not in _DESCRIPTIONS:
            if not isinstance(kind, type) or isinstance(value, kind):
                return value
        elif kind is not str or Path not in kinds or isinstance(value, str):  # no number as a path
            converted = _as_text(value) if kind is str else _as(kind, value)
            if converted is not None:
                return converted
    expected = (_DESCRIPTIONS.get(kind) or f"a `vsr.{kind.__name__}`" for kind in kinds)
    shown = " ".join(reprlib.repr(value).split())
    raise VSRError(f"`{name}` is {shown}: give {' or '.join(expected)}.")


def _as(kind: object, value: Any) -> object:
    """The value as a key of `_DESCRIPTIONS` other than `str`, or None."""
    if kind is Path:
        return Path(value) if isinstance(value, str | os.PathLike) else None
    if kind is bool:
        return bool(value) if value is None or isinstance(value, int) else None
    if kind is int:
        return int(value) if _is_number(value) and 0 <= value == int(value) else None
    if kind is float:
        return (value if isinstance(value, int) else float(value)) if _is_number(value) else None
    names = [value] if isinstance(value, str) or not isinstance(value, Iterable) else list(value)
    if not all(isinstance(name, str) for name in names):
        return None
    return value if isinstance(value, tuple) else names


def _as_text(value: Any) -> str | None:
    if isinstance(value, str | os.PathLike):
        return os.fspath(value)
    if isinstance(value, tuple | list) and len(value) == 2:
        return "x".join(map(str, value)) if all(isinstance(n, Integral) for n in value) else None
    if isinstance(value, float):
        return f"{Decimal(str(value)):f}"  # without an exponent
    return str(value) if _is_number(value) or type(value).__name__ == "device" else None


def _is_number(value: object) -> bool:
    return isinstance(value, Real) and not isinstance(value, bool) and math.isfinite(value)

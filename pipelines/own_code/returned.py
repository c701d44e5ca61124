"""Describes what is wrong with a value that a user's code has returned, and where it did so."""

from __future__ import annotations

import ast
import functools
import inspect
import numbers
import textwrap
from collections.abc import Sequence
from typing import Any

import numpy as np
import torch
from torch import Tensor, nn

Shape = Sequence[int | str]
"""The sizes of a tensor's axes. A name such as `"C"` stands for any size."""


def tensor_fault(value: object, shape: Shape) -> str | None:
    """Say how a value differs from the expected tensor, as `X instead of Y`; None if it fits."""
    expected = f"a tensor of shape {_shape_text(shape)}"
    if not isinstance(value, Tensor) or not _fits(value.shape, shape):
        return f"{describe(value)} instead of {expected}"
    if not value.is_floating_point():
        return f"{describe(value)} with {value.dtype} instead of floating-point numbers"
    if value.numel() == 0:
        return None
    extremes = torch.stack(torch.aminmax(value.detach()))  # both are NaN if any value is
    if not extremes.isfinite().all():
        return f"{describe(value)} with NaN or infinity instead of finite numbers"
    return None


def is_number(value: object) -> bool:
    """Whether a value is a real number, or a tensor or array that holds exactly one."""
    if isinstance(value, Tensor):
        return value.numel() == 1 and not value.is_complex()
    if isinstance(value, np.ndarray):
        return value.size == 1 and value.dtype.kind in "fiub"
    return isinstance(value, numbers.Real)


def describe(value: object) -> str:
    """Name a value's type and shape, e.g. `a tensor of shape (1, 3, 8, 8)`."""
    if isinstance(value, Tensor):
        return f"a tensor of shape {_shape_text(value.shape)}"
    if isinstance(value, np.ndarray):
        return f"a NumPy array of shape {_shape_text(value.shape)}"
    if isinstance(value, dict):
        return f"a dict with the keys {', '.join(map(repr, value))}"
    if isinstance(value, list | tuple):
        return f"a {type(value).__name__} of {len(value)} values"
    return "None" if value is None else f"a value of type {type(value).__name__}"


def return_line(code: Any) -> str | None:
    """The place where a function or object returns, as `FILE, line N`; None without source.

    If it has several return statements, or none, this is the line of its definition.
    """
    while isinstance(code, functools.partial):
        code = code.func
    if isinstance(code, nn.Module):
        code = code.forward
    elif not inspect.isroutine(code) and not inspect.isclass(code):
        code = type(code).__call__
    try:
        code = inspect.unwrap(code)
        lines, first = inspect.getsourcelines(code)
        tree = ast.parse(textwrap.dedent("".join(lines)))
    except OSError, TypeError, SyntaxError:
        return None
    returns = [node for node in ast.walk(tree) if isinstance(node, ast.Return)]
    statement = returns[0] if len(returns) == 1 else tree.body[0]
    return f"{inspect.getfile(code)}, line {first + statement.lineno - 1}"


def _fits(actual: Sequence[int], expected: Shape) -> bool:
    if len(actual) != len(expected):
        return False
    pairs = zip(actual, expected, strict=True)
    return all(isinstance(wanted, str) or size == wanted for size, wanted in pairs)


def _shape_text(shape: Shape) -> str:
    return f"({', '.join(map(str, shape))})"

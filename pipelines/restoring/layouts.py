"""Runs operators on the meta device, where tensors have shapes and no values, and remembers the layouts of their results."""

from __future__ import annotations

from collections.abc import Hashable, Mapping

import torch
from torch import Tensor
from torch._ops import OpOverload

_Layout = tuple[tuple[int, ...], tuple[int, ...], torch.dtype]
_known: dict[Hashable, list[_Layout | int | None]] = {}
"""The results of earlier calls, each as a layout or as the place of the argument that it is. PyTorch derives them in Python, in up to 35 ms
per call, and a recurrent network repeats the same calls for every frame."""


def result_of(
    operator: OpOverload, args: tuple[object, ...], kwargs: Mapping[str, object]
) -> object:
    """The result of an operator, from `_known` if it is there."""
    if operator.is_view or not (args and _is_meta(args[0])):
        return operator(*args, **kwargs)
    key = operator, _key(args), _key(list(kwargs.items()))
    if key in _known:
        made = [_remake(part, args) for part in _known[key]]
        return made[0] if len(operator._schema.returns) <= 1 else tuple(made)
    result = operator(*args, **kwargs)
    parts = result if isinstance(result, tuple) else (result,)
    if torch.Tag.inplace_view not in operator.tags and all(
        _can_remake(part, args, kwargs) for part in parts
    ):
        _known[key] = [_describe(part, args) for part in parts]
    return result


def _is_meta(value: object) -> bool:
    return (
        any(map(_is_meta, value))
        if isinstance(value, list | tuple)
        else isinstance(value, Tensor) and value.is_meta
    )


def _key(value: object) -> Hashable:
    if isinstance(value, Tensor):
        return value.shape, value.stride(), value.dtype, value.is_meta
    return tuple(map(_key, value)) if isinstance(value, list | tuple) else (type(value), value)


def _can_remake(part: object, args: tuple[object, ...], kwargs: Mapping[str, object]) -> bool:
    """Whether a result is nothing, an argument, or a new tensor. Some operators return views without being marked as such."""
    if not isinstance(part, Tensor) or not part.is_meta:
        return part is None
    given = [value for value in (*args, *kwargs.values()) if isinstance(value, Tensor)]
    return any(part is arg for arg in args) or all(
        part.untyped_storage() is not value.untyped_storage() for value in given
    )


def _describe(part: Tensor | None, args: tuple[object, ...]) -> _Layout | int | None:
    if part is None:
        return None
    return next(
        (place for place, arg in enumerate(args) if arg is part),
        (tuple(part.shape), part.stride(), part.dtype),
    )


def _remake(part: _Layout | int | None, args: tuple[object, ...]) -> object:
    if isinstance(part, tuple):
        return torch.empty_strided(part[0], part[1], dtype=part[2], device="meta")
    return None if part is None else args[part]

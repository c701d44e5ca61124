"""Counts the memory that tensors would take, by running code on the meta device, where they have shapes and no values."""

from __future__ import annotations

import weakref
from collections.abc import Hashable
from itertools import accumulate, count
from typing import Any

import torch
from torch import Tensor
from torch._ops import OpOverload
from torch.utils._python_dispatch import TorchDispatchMode

aten = torch.ops.aten

_Layout = tuple[tuple[int, ...], tuple[int, ...], torch.dtype]
_known: dict[Hashable, list[_Layout | int | None]] = {}
"""The results of earlier calls, each as a layout or as the place of the argument that it is. PyTorch derives them in Python, in up to 35 ms
per call, and a recurrent network repeats the same calls for every frame."""


class Allocations(TorchDispatchMode):
    """Within the block, notes when every tensor of the meta device is allocated and freed. Values that the code reads from one are 0."""

    def __init__(self) -> None:
        super().__init__()
        self._numbers = count()
        self._live: dict[int, tuple[int, int]] = {}
        self._changes: list[tuple[int, int]] = []

    @property
    def kept(self) -> int:
        """Bytes that are allocated now."""
        return sum(size for _, size in self._live.values())

    def reset_peak(self) -> None:
        """Let `peak` count only what is allocated from now on."""
        self._changes.clear()

    @property
    def peak(self) -> int:
        """The most bytes at one time, of the tensors that have been allocated and freed again."""
        passing = {number for number, size in self._changes if size > 0} - {number for number, _ in self._live.values()}
        return max(accumulate(size for number, size in self._changes if number in passing), default=0)

    def __torch_dispatch__(self, operator: OpOverload, types: Any, args: tuple[Any, ...] = (), kwargs: Any = None) -> Any:
        result = _run(operator, args, kwargs or {})
        for tensor in result if isinstance(result, tuple | list) else (result,):
            if isinstance(tensor, Tensor) and tensor.is_meta:
                self._note(tensor.untyped_storage())
        return result

    def _note(self, storage: torch.UntypedStorage) -> None:
        # The object of a storage lives as long as any tensor uses it, also one that only autograd holds.
        if id(storage) not in self._live:
            self._live[id(storage)] = change = next(self._numbers), storage.nbytes()
            self._changes.append(change)
            weakref.finalize(storage, self._free, id(storage)).atexit = False

    def _free(self, key: int) -> None:
        number, size = self._live.pop(key)
        self._changes.append((number, -size))


def _run(operator: OpOverload, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
    """The result of an operator, from `_known` if it is there."""
    if operator.is_view or not (args and _is_meta(args[0])):
        return operator(*args, **kwargs)
    if operator is aten._local_scalar_dense.default:
        return torch.zeros((), dtype=args[0].dtype, device="cpu").item()
    if operator is aten._to_copy.default and kwargs.get("device") == torch.device("cpu"):
        return torch.zeros(args[0].shape, dtype=kwargs.get("dtype") or args[0].dtype, device="cpu")
    key = operator, _key(args), _key(list(kwargs.items()))
    if key in _known:
        made = [_remake(part, args) for part in _known[key]]
        return made[0] if len(operator._schema.returns) <= 1 else tuple(made)
    result = operator(*args, **kwargs)
    parts = result if isinstance(result, tuple) else (result,)
    if torch.Tag.inplace_view not in operator.tags and all(_can_remake(part, args, kwargs) for part in parts):
        _known[key] = [_describe(part, args) for part in parts]
    return result


def _is_meta(value: object) -> bool:
    return any(map(_is_meta, value)) if isinstance(value, list | tuple) else isinstance(value, Tensor) and value.is_meta


def _key(value: object) -> Hashable:
    if isinstance(value, Tensor):
        return value.shape, value.stride(), value.dtype, value.is_meta
    return tuple(map(_key, value)) if isinstance(value, list | tuple) else (type(value), value)


def _can_remake(part: object, args: tuple[object, ...], kwargs: dict[str, object]) -> bool:
    """Whether a result is nothing, an argument, or a new tensor. Some operators return views without being marked as such."""
    if not isinstance(part, Tensor) or not part.is_meta:
        return part is None
    given = [value for value in (*args, *kwargs.values()) if isinstance(value, Tensor)]
    return any(part is arg for arg in args) or all(part.untyped_storage() is not value.untyped_storage() for value in given)


def _describe(part: Tensor | None, args: tuple[object, ...]) -> _Layout | int | None:
    if part is None:
        return None
    return next((place for place, arg in enumerate(args) if arg is part), (tuple(part.shape), part.stride(), part.dtype))


def _remake(part: _Layout | int | None, args: tuple[object, ...]) -> object:
    if isinstance(part, tuple):
        return torch.empty_strided(part[0], part[1], dtype=part[2], device="meta")
    return None if part is None else args[part]

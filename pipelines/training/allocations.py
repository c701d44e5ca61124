"""Counts the memory that tensors would take, by running code on the meta device, where they have shapes and no values."""

from __future__ import annotations

import weakref
from itertools import accumulate, count
from typing import Any

import torch
from torch import Tensor
from torch._ops import OpOverload
from torch.utils._python_dispatch import TorchDispatchMode

from pipelines.restoring.layouts import result_of

aten = torch.ops.aten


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


def _run(operator: OpOverload, args: tuple[Any, ...], kwargs: dict[str, Any]) -> object:
    if args and isinstance(args[0], Tensor) and args[0].is_meta:
        if operator is aten._local_scalar_dense.default:
            return torch.zeros((), dtype=args[0].dtype, device="cpu").item()
        if operator is aten._to_copy.default and kwargs.get("device") == torch.device("cpu"):
            return torch.zeros(args[0].shape, dtype=kwargs.get("dtype") or args[0].dtype, device="cpu")
    return result_of(operator, args, kwargs)

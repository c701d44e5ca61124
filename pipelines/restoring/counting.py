"""Counts the operations and the memory of one call of a network, on tensors without data."""

from __future__ import annotations

import math
import weakref
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

import torch
from torch import Tensor
from torch._ops import OpOverload
from torch.nn import functional as F
from torch.overrides import TorchFunctionMode
from torch.utils import _pytree as trees
from torch.utils._python_dispatch import TorchDispatchMode
from torch.utils.flop_counter import flop_registry

from models import Network
from models.common.repeats import abridged
from pipelines.priors import kinds
from pipelines.restoring.layouts import result_of
from pipelines.support.errors import VSRError


class Work(NamedTuple):
    """Multiply-accumulates of convolutions, matrix products and attention; and the most bytes that tensors take at a time in float32,
    without weights and the scratch space of kernels."""

    operations: int
    memory: int


def work(network: Network, frames: int, height: int, width: int) -> Work:
    """The work of a network on the meta device for a clip of this size, in LR pixels.

    Raises:
        VSRError: the network cannot restore such a clip, or a frozen part does not fit it.
    """
    channels = {name: kinds.get(name).channels for name in network.priors}
    try:
        with torch.no_grad(), abridged() as rounds, _Tally(rounds) as tally, _FusedAttention(tally):
            priors = {name: torch.empty(1, frames, count, height, width, device="meta") for name, count in channels.items()}
            network(torch.empty(1, frames, 3, height, width, device="meta"), **priors)
    except ValueError as error:
        raise VSRError(str(error)) from error
    return Work(tally.operations, tally.peak)


class _Tally(TorchDispatchMode):
    """Adds up operations, times the `rounds` that they stand for, and follows the life of every tensor's memory."""

    def __init__(self, rounds: Sequence[int]) -> None:
        super().__init__()
        self.operations = self.peak = self._taken = 0
        self._rounds = rounds

    def add(self, operations: int) -> None:
        self.operations += operations * math.prod(self._rounds)

    def __torch_dispatch__(self, operation: OpOverload, types: Any, args: tuple[Any, ...] = (), kwargs: Any = None) -> Any:
        result = result_of(operation, args, kwargs or {})
        if formula := flop_registry.get(operation.overloadpacket):
            self.add(formula(*args, **(kwargs or {}), out_val=result) // 2)
        # Modules are built without weights on every use, so what is made from nothing does not count.
        made_from = [leaf for leaf in trees.tree_leaves(args) if isinstance(leaf, Tensor)]
        if made_from:
            old = {id(tensor.untyped_storage()) for tensor in made_from}
            for tensor in trees.tree_leaves(result):
                if isinstance(tensor, Tensor) and id(storage := tensor.untyped_storage()) not in old:
                    self._take(storage)
        return result

    def _take(self, storage: torch.UntypedStorage) -> None:
        self._taken += storage.nbytes()
        self.peak = max(self.peak, self._taken)
        weakref.finalize(storage, self._free, storage.nbytes())

    def _free(self, size: int) -> None:
        self._taken -= size


class _FusedAttention(TorchFunctionMode):
    """Counts attention as devices compute it. Without data PyTorch would form the matrix of all pairs of tokens, terabytes of it."""

    def __init__(self, tally: _Tally) -> None:
        super().__init__()
        self._tally = tally

    def __torch_function__(self, func: Any, types: Any, args: Sequence[Any] = (), kwargs: Mapping[str, Any] | None = None) -> Any:
        return (self._attend if func is F.scaled_dot_product_attention else func)(*args, **(kwargs or {}))

    def _attend(self, query: Tensor, key: Tensor, value: Tensor, *_: object, **__: object) -> Tensor:
        self._tally.add(math.prod(query.shape[:-1]) * key.shape[-2] * (query.shape[-1] + value.shape[-1]))
        return query.new_empty(*query.shape[:-1], value.shape[-1])

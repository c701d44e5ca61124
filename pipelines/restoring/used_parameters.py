"""Observes which parameters of a network take part in a computation."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable
from itertools import accumulate
from typing import Any

import torch
from torch import Tensor, nn
from torch.utils._python_dispatch import TorchDispatchMode


class UsedParameters(TorchDispatchMode):
    """A dispatch mode that notes the parameters of a network which any operation reads.

    A parameter is recognised by its storage, so a view of it or its `data` counts too. Creating the
    mode moves the network to `device`, where it is to run.
    """

    def __init__(self, network: nn.Module, device: str) -> None:
        super().__init__()
        self._network = network
        self._names: dict[torch.UntypedStorage, set[str]] = defaultdict(set)
        self._used: set[str] = set()
        self._note_storages()
        network.to(device)
        self._note_storages()  # the earlier ones stay known, as a closure may still hold them

    def _note_storages(self) -> None:
        for name, parameter in self._network.named_parameters(remove_duplicate=False):
            self._names[parameter.untyped_storage()].add(name)

    def others(self) -> set[str]:
        """Return the names of the parameters that no operation has read.

        A parameter that the network has replaced counts as used, since its reads went unseen. SPAN
        does that with the kernels into which it fuses its branches.
        """
        unused = set()
        for name, parameter in self._network.named_parameters(remove_duplicate=False):
            if name not in self._used and parameter.untyped_storage() in self._names:
                unused.add(name)
        return unused

    def __torch_dispatch__(
        self, operation: Any, types: Any, args: tuple[Any, ...] = (), kwargs: Any = None
    ) -> Any:
        kwargs = kwargs or {}
        # Detaching reads nothing: a later use of its result is seen, as it has the same storage.
        if operation is not torch.ops.aten.detach.default:
            self._note([*args, *kwargs.values()])
        return operation(*args, **kwargs)

    def _note(self, values: Iterable[object]) -> None:
        for value in values:
            if isinstance(value, list | tuple):
                self._note(value)
            elif isinstance(value, Tensor) and value.layout == torch.strided:
                self._used.update(self._names.get(value.untyped_storage(), ()))


def outermost(chosen: Collection[str], names: Iterable[str]) -> list[str]:
    """Name some of a network's parameters briefly, by the largest modules that hold only them.

    For example, `teacher` stands for `teacher.0.weight` and `teacher.0.bias`. `names` are those of
    all parameters.
    """
    mixed = set()
    for name in names:
        if name not in chosen:
            mixed.update(_prefixes(name))
    found = set()
    for name in chosen:
        found.add(next(prefix for prefix in _prefixes(name) if prefix not in mixed))
    return sorted(found)


def _prefixes(name: str) -> list[str]:
    """Return `a`, `a.b` and `a.b.c` for the name `a.b.c`."""
    return list(accumulate(name.split("."), "{}.{}".format))

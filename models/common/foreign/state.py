"""Records the state of foreign code, and undoes what later calls change in it.

Published classes keep flags, sums and earlier frames on `self`. BasicSR's BasicVSR++, for example,
sets `is_mirror_extended` on a still clip and never clears it, which spoils all later clips.
Creating such an object anew for each clip would also load its weights anew.
"""

from __future__ import annotations

import argparse
import functools
import operator
import random
from collections import deque
from collections.abc import Callable, Collection, Iterable
from types import CodeType, FunctionType, MethodType, SimpleNamespace
from typing import Any

import numpy as np
import torch
from torch import Tensor, nn

from models.common import foreign

Generator = random.Random | np.random.Generator | np.random.RandomState | torch.Generator

_LARGEST_ARRAY = 2**20
"""Larger NumPy arrays count as constant tables.

Unlike a tensor, an array does not note that it was changed, so it has to be copied back every time.
"""

_IMMUTABLE = (type(None), bool, int, float, str, bytes)
_MISSING = object()
_HOOKS = {name for name in vars(nn.Module()) if "hook" in name}
"""The attributes of every module that hold its hooks. They are most of its attributes."""


class Snapshot:
    """The state of an object or function, and of all that it holds, at one moment.

    It covers attributes, the items of containers, tensors and arrays, but not the values of
    parameters, which only a training changes. A module that is moved to another device or type
    goes back as a whole, with its parameters and its buffers.

    Args:
        root: the object or function.
        sources: the paths of source files whose global variables, class attributes, closures and
            default arguments are covered too, as far as `root` refers to them.

    Attributes:
        generators: the random generators that were found. `restore` leaves them as they are.
    """

    def __init__(self, root: object, sources: Collection[str] = ()) -> None:
        self.generators: list[Generator] = []
        self._sources = sources
        self._undo: list[Callable[[], None]] = []
        visited: dict[int, object] = {}  # keeping the values prevents the reuse of their ids
        waiting = [root]
        while waiting:
            value = waiting.pop()
            if type(value) not in _IMMUTABLE and id(value) not in visited:
                visited[id(value)] = value
                waiting.extend(self._record(value))

    def restore(self) -> None:
        """Undo all changes since the snapshot was taken. It can be called again and again."""
        for undo in self._undo:
            undo()

    def _record(self, value: Any) -> Iterable[object]:
        """Note how to restore one value, and return the values that it holds."""
        if isinstance(value, dict):
            self._undo.append(functools.partial(_restore_dict, value, dict(value)))
            return value.values()
        if isinstance(value, list | deque | set):
            self._undo.append(functools.partial(_restore_items, value, list(value)))
            return value
        if isinstance(value, tuple):
            return value
        if isinstance(value, Tensor):
            if nn.parameter.is_lazy(value):
                return ()
            if isinstance(value, nn.Parameter):
                self._undo.append(functools.partial(_move_back, value, value.detach()))
            else:
                self._undo.append(_SavedTensor(value).restore)
            return ()
        if isinstance(value, np.ndarray):
            if value.size <= _LARGEST_ARRAY and value.flags.writeable:
                self._undo.append(functools.partial(np.copyto, value, value.copy()))
            return ()
        if isinstance(value, Generator):
            self.generators.append(value)
            return ()
        if isinstance(value, functools.partial):
            return value.func, value.args, value.keywords
        if isinstance(value, MethodType):
            return value.__self__, value.__func__
        if isinstance(value, FunctionType):
            return self._record_function(value)
        if isinstance(value, type):
            return self._record_class(value)
        if isinstance(value, nn.Module):
            return self._record_module(value)
        if _has_own_attributes(value):
            return vars(value), type(value)
        return ()

    def _record_module(self, module: nn.Module) -> list[object]:
        if not foreign.is_foreign_class(type(module)):
            # PyTorch's layers and ours change nothing but their statistics, and those in training.
            held: list[object] = [*module._parameters.values(), *module._modules.values()]
            if module.training:
                return [module._buffers, *held]
            buffers = module._buffers  # `Module.to` replaces them
            self._undo.append(functools.partial(_restore_dict, buffers, dict(buffers)))
            return held
        attributes = vars(module)
        self._undo.append(functools.partial(_restore_dict, attributes, dict(attributes)))
        return [type(module), *(attributes[name] for name in attributes if name not in _HOOKS)]

    def _record_function(self, function: FunctionType) -> list[object]:
        if function.__code__.co_filename not in self._sources:
            return [getattr(function, "__wrapped__", None)]  # behind a library's decorator
        held: list[object] = [vars(function), function.__defaults__, function.__kwdefaults__]
        variables = function.__globals__
        for name in names_in(function.__code__):
            if name in variables:
                self._undo.append(functools.partial(variables.__setitem__, name, variables[name]))
                held.append(variables[name])
        for cell in function.__closure__ or ():
            try:
                content = cell.cell_contents
            except ValueError:  # the variable has no value yet
                continue
            self._undo.append(functools.partial(setattr, cell, "cell_contents", content))
            held.append(content)
        return held

    def _record_class(self, class_: type) -> list[object]:
        methods = [each for each in vars(class_).values() if isinstance(each, FunctionType)]
        if not any(method.__code__.co_filename in self._sources for method in methods):
            return list(class_.__bases__)
        held: list[object] = [*class_.__bases__, *methods]
        for name, value in vars(class_).items():
            if not name.startswith("__"):
                self._undo.append(functools.partial(_restore_class_attribute, class_, name, value))
                held.append(value)
        return held


def sources_of(network: nn.Module) -> set[str]:
    """The user's files with a network's classes. A script's globals are not the network's."""
    sources = set()
    for class_ in {type(module) for module in network.modules()}:
        if foreign.is_foreign_class(class_) and class_.__module__ != "__main__":
            sources.add(foreign.source_of(class_))
    return {file for file in sources if file and "site-packages" not in file}


def _has_own_attributes(value: object) -> bool:
    """Whether an object's attributes are state, unlike those of a logger, a lock or our handles."""
    if isinstance(value, SimpleNamespace | argparse.Namespace):
        return True
    return hasattr(value, "__dict__") and foreign.is_foreign_class(type(value))


@functools.cache
def names_in(code: CodeType) -> list[str]:
    """The names of globals and attributes in a function, and in the functions inside it."""
    names = list(code.co_names)
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            names += names_in(constant)
    return names


def _same_objects(first: Collection[object], second: Collection[object]) -> bool:
    return len(first) == len(second) and all(map(operator.is_, first, second, strict=True))


def _restore_dict(current: dict[Any, Any], saved: dict[Any, Any]) -> None:
    if not _same_objects(current, saved):
        for key in current.keys() - saved.keys():
            del current[key]
        if list(current) != list(saved):
            current.clear()
    for key, value in saved.items():
        if current.get(key, _MISSING) is not value:
            current[key] = value


def _restore_items(current: list[Any] | deque[Any] | set[Any], saved: list[Any]) -> None:
    if _same_objects(current, saved):
        return
    current.clear()
    if isinstance(current, set):
        current.update(saved)
    else:
        current.extend(saved)


def _move_back(parameter: nn.Parameter, before: Tensor) -> None:
    """Undo `Module.to` for a parameter, which shared its memory with `before`."""
    if (parameter.dtype, parameter.device) != (before.dtype, before.device):
        parameter.data = before


def _restore_class_attribute(class_: type, name: str, saved: object) -> None:
    if vars(class_).get(name, _MISSING) is not saved:
        setattr(class_, name, saved)


class _SavedTensor:
    """A tensor's values, which are copied back only if an operation has changed them in place."""

    def __init__(self, tensor: Tensor) -> None:
        self._tensor = tensor
        self._values = tensor.detach().clone()
        self._version = self._current_version()

    def _current_version(self) -> int | None:
        """PyTorch's count of in-place operations; None for an inference tensor, which has none."""
        return None if self._tensor.is_inference() else self._tensor._version

    def restore(self) -> None:
        if self._version is not None and self._version == self._current_version():
            return
        with torch.inference_mode(self._tensor.is_inference()), torch.no_grad():
            self._tensor.resize_as_(self._values).copy_(self._values)
        self._version = self._current_version()

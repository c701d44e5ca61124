"""Lists the variables of a user's code by name, and finds those that have changed.

A training saves the changed ones in its checkpoints, and messages name them. The list follows
attributes, items, global variables, closures, default arguments and caches. It cannot see into
compiled objects, nor into the global variables of installed libraries.
"""

from __future__ import annotations

import argparse
import functools
import gc
import io
import operator
import zlib
from ast import literal_eval
from collections import deque
from collections.abc import Callable, Container, Iterator, MutableMapping
from contextlib import suppress
from dataclasses import dataclass
from types import FunctionType, MemberDescriptorType, MethodType, ModuleType, SimpleNamespace
from typing import Any

import numpy as np
import torch
from torch import Tensor, nn

from models.common import foreign
from models.common.foreign import plain
from models.common.foreign.state import Generator, names_in

_OF_EVERY_MODULE = set(vars(nn.Module()))
_SAMPLED_VALUES = 4096
_CACHED_FUNCTION = type(functools.cache(len))

Setter = Callable[[Any], None]
_Held = tuple[str, Any, Setter | None]


@dataclass(frozen=True)
class Variable:
    """One place that holds a value.

    Attributes:
        value: the value when the inventory was taken.
        assign: puts another value there; None if that is impossible.
        is_plain: whether `plain.encode` takes the value. Otherwise its parts are variables too.
        content: equal for two plain values if they are the same.
    """

    value: Any
    assign: Setter | None
    is_plain: bool
    content: object = None


class Inventory:
    """The variables of an object or function, and of all that it refers to, at one moment.

    Args:
        root: the object or function.
        name: what the names of its attributes begin with.
        skipped: the ids of tensors to leave out, such as those of a state dict.

    Attributes:
        variables: by a name such as `self.blocks.0.calls` or `tally.frames`.
    """

    def __init__(self, root: object, name: str = "self", skipped: Container[int] = ()) -> None:
        self.variables: dict[str, Variable] = {}
        self._owners: dict[str, Any] = {}
        visited: dict[int, object] = {}  # keeping the values prevents the reuse of their ids
        waiting = deque([(name, root)])
        while waiting:
            path, owner = waiting.popleft()
            if id(owner) in visited:
                continue
            visited[id(owner)] = owner
            self._owners[path] = owner
            if isinstance(owner, FunctionType) and _is_users(owner):
                self._owners[owner.__globals__.get("__name__", "")] = _Globals(owner.__globals__)
            elif isinstance(owner, ModuleType | type):
                self._owners[owner.__name__] = owner
            for key, value, assign in _held_by(owner, path):
                if id(value) in skipped or key in self.variables:
                    continue
                try:
                    content = _content(plain.encode(_sample_of(value), skipped))
                    self.variables[key] = Variable(value, assign, True, content)
                except plain.NotPlain:
                    self.variables[key] = Variable(value, assign, False)
                    waiting.append((key, value))

    def changed_since(self, earlier: Inventory) -> list[str]:
        """Name the variables that are new, gone or different, without the parts of such ones.

        An iterator always counts, because its position cannot be read.
        """
        changed: list[str] = []
        for name in self.variables | earlier.variables:
            before, now = earlier.variables.get(name), self.variables.get(name)
            if before is None or now is None or _differ(before, now):
                changed.append(name)
        names = set(changed)
        return [name for name in changed if names.isdisjoint(_containers_of(name))]

    def generators(self) -> list[Generator]:
        """The random generators in all variables, in an order that is the same in every process."""
        found: list[Generator] = []
        for variable in self.variables.values():
            if variable.is_plain:
                found += _generators_in(variable.value)
        return found

    def setter(self, name: str) -> Setter | None:
        """Return what assigns to a variable, which need not exist yet; None if nothing can."""
        if name in self.variables:
            return self.variables[name].assign
        path, _, key = name.removesuffix("]").rpartition("[")
        if name.endswith("]") and isinstance(self._owners.get(path), dict):
            with suppress(ValueError, SyntaxError):
                return functools.partial(operator.setitem, self._owners[path], literal_eval(key))
        path, _, attribute = name.rpartition(".")
        if path not in self._owners or not attribute.isidentifier():
            return None
        return functools.partial(_set_attribute, self._owners[path], attribute)


class _Globals:
    """A function's global variables as attributes. Their module may have lost its name."""

    def __init__(self, variables: dict[str, Any]) -> None:
        self.__dict__ = variables


def _containers_of(name: str) -> list[str]:
    return [name[:index] for index, letter in enumerate(name) if letter in ".["]


def _differ(before: Variable, now: Variable) -> bool:
    if before.is_plain or now.is_plain:
        return before.is_plain != now.is_plain or before.content != now.content
    is_iterator = isinstance(now.value, Iterator) and not isinstance(now.value, io.IOBase)
    return is_iterator or before.value is not now.value


def _sample_of(value: Any) -> Any:
    """Return evenly spaced values of a parameter, since models are large; else the value itself."""
    if type(value) is nn.Parameter and value.layout == torch.strided:
        return value.detach().flatten()[:: value.numel() // _SAMPLED_VALUES + 1]
    return value


def _content(data: Any) -> object:
    """Reduce encoded data to a value that can be compared, and that later changes do not reach."""
    if isinstance(data, Tensor):
        dense = data.cpu().resolve_conj().flatten().clone(memory_format=torch.contiguous_format)
        return data.shape, data.dtype, zlib.crc32(dense.view(torch.uint8).numpy().data)
    if type(data) in (list, tuple):
        return [_content(item) for item in data]
    return repr(data)  # unlike NaN, its text equals itself


def _generators_in(value: Any) -> Iterator[Generator]:
    if isinstance(value, Generator):
        yield value
    elif isinstance(value, dict | list | tuple):
        for item in value.values() if isinstance(value, dict) else value:
            yield from _generators_in(item)


def _held_by(owner: Any, path: str) -> Iterator[_Held]:
    """Yield the name, the value and the setter of each variable directly in an object."""
    if isinstance(owner, nn.Module):
        yield from _of_module(owner, path)
    elif isinstance(owner, dict | list | tuple | deque):
        is_mutable = not isinstance(owner, tuple)
        for key, item in list(owner.items() if isinstance(owner, dict) else enumerate(owner)):
            assign = functools.partial(operator.setitem, owner, key) if is_mutable else None
            yield f"{path}[{key!r}]", item, assign
    elif isinstance(owner, FunctionType):
        yield from _of_function(owner, path)
    elif isinstance(owner, functools.partial):
        yield f"{path}.func", owner.func, None
        yield f"{path}.args", owner.args, None
        yield f"{path}.keywords", owner.keywords, None
    elif isinstance(owner, MethodType):
        yield f"{path}.__self__", owner.__self__, None
        yield f"{path}.__func__", owner.__func__, None
    elif isinstance(owner, staticmethod | classmethod):
        yield f"{path}.__func__", owner.__func__, None
    elif isinstance(owner, property):
        yield f"{path}.fget", owner.fget, None
    elif isinstance(owner, _CACHED_FUNCTION):
        yield from _of_cache(owner, path)
    elif isinstance(owner, ModuleType):
        if _is_users_file(vars(owner).get("__file__")):
            yield from _attributes(owner, owner.__name__)
    elif isinstance(owner, type):
        for index, base in enumerate(owner.__bases__):
            if foreign.is_foreign_class(base):
                yield f"{owner.__name__}.__bases__[{index}]", base, None
        if _is_users_file(foreign.file_of_class(owner)):
            yield from _attributes(owner, owner.__name__)
    elif isinstance(owner, SimpleNamespace | argparse.Namespace):
        yield from _attributes(owner, path)
    elif foreign.is_foreign_class(type(owner)):
        yield from _attributes(owner, path)
        yield from _slots(owner, path)
        yield f"{path}.__class__", type(owner), None


def _of_module(module: nn.Module, path: str) -> Iterator[_Held]:
    is_foreign = foreign.is_foreign_class(type(module))
    held = {**module._modules, **module._parameters, **module._buffers}
    for name, value in vars(module).items():
        # Of PyTorch's layers and ours, a user's code changes only settings such as a dropout rate.
        if name not in _OF_EVERY_MODULE and (is_foreign or type(value) in plain.SCALARS):
            held[name] = value
    for name, value in held.items():
        yield f"{path}.{name}", value, functools.partial(setattr, module, name)
    if is_foreign:
        yield f"{path}.__class__", type(module), None


def _of_function(function: FunctionType, path: str) -> Iterator[_Held]:
    if not _is_users(function):
        yield f"{path}.__wrapped__", getattr(function, "__wrapped__", None), None
        return
    yield from _attributes(function, path)
    yield f"{path}.__defaults__", function.__defaults__, None
    yield f"{path}.__kwdefaults__", function.__kwdefaults__, None
    variables = function.__globals__
    for name in names_in(function.__code__):
        if name in variables and name != "__builtins__":
            assign = functools.partial(operator.setitem, variables, name)
            yield f"{variables.get('__name__', '')}.{name}", variables[name], assign
    for name, cell in zip(function.__code__.co_freevars, function.__closure__ or (), strict=True):
        try:
            value = cell.cell_contents
        except ValueError:  # the variable has no value yet
            continue
        yield f"{path}.<{name}>", value, functools.partial(setattr, cell, "cell_contents")


def _of_cache(function: Any, path: str) -> Iterator[_Held]:
    """Yield the objects that `functools.cache` or `lru_cache` holds, which only `gc` shows.

    Tensors, arrays and numbers are left out: they are tables, which the function would make again.
    """
    yield f"{path}.__wrapped__", function.__wrapped__, None
    held: list[object] = []
    for each in gc.get_referents(function):
        if each is not vars(function):
            # A cache without a limit has its results in a dict, and one with a limit in a chain.
            held += each.values() if type(each) is dict else [each]
    results = []
    for each in held:
        is_container = isinstance(each, Generator | nn.Module | dict | list | Iterator)
        is_table = isinstance(each, np.ndarray | np.generic)
        if is_container or (foreign.is_foreign_class(type(each)) and not is_table):
            results.append(each)
    for index, result in enumerate(results):
        yield f"{path}(){index or ''}", result, None


def _attributes(owner: Any, path: str) -> Iterator[_Held]:
    attributes: MutableMapping[str, Any] = getattr(owner, "__dict__", {})
    for name, value in list(attributes.items()):
        is_of_python = name.startswith(("__", "_abc_")) and not isinstance(value, FunctionType)
        if not is_of_python:
            yield f"{path}.{name}", value, functools.partial(_set_attribute, owner, name)


def _slots(owner: Any, path: str) -> Iterator[_Held]:
    for class_ in type(owner).__mro__:
        if "__slots__" in vars(class_):
            for name, slot in vars(class_).items():
                if isinstance(slot, MemberDescriptorType) and hasattr(owner, name):
                    assign = functools.partial(slot.__set__, owner)
                    yield f"{path}.{name}", getattr(owner, name), assign


def _set_attribute(owner: Any, name: str, value: Any) -> None:
    if isinstance(owner, type | nn.Module):
        setattr(owner, name, value)
    else:
        object.__setattr__(owner, name, value)  # also for a frozen dataclass


def _is_users(function: FunctionType) -> bool:
    return _is_users_file(function.__code__.co_filename)


@functools.cache
def _is_users_file(file: str | None) -> bool:
    return file is not None and "site-packages" not in file and foreign.is_foreign_file(file)

"""Converts a value of a user's code to data that a checkpoint can hold, and back.

Checkpoints are read with `weights_only=True`, so they hold no code and no pickled objects. A number
or a text is stored as it is. Any other value becomes a tuple: its kind, and then its contents.
"""

from __future__ import annotations

import random
from collections import Counter, OrderedDict, deque
from collections.abc import Container
from typing import Any

import numpy as np
import torch
from torch import Tensor

SCALARS = (type(None), bool, int, float, complex, str, torch.dtype, torch.device, torch.Size)

_COLLECTIONS = {each.__name__: each for each in (list, tuple, set, frozenset)}
_MAPPINGS = {each.__name__: each for each in (dict, OrderedDict, Counter)}


class NotPlain(TypeError):
    """A value is, or holds, an object that only its own code could create again."""


def encode(value: Any, refused: Container[int] = ()) -> Any:
    """Return a value as plain data. Its tensors share their memory with those of the value.

    Args:
        refused: the ids of tensors that are saved elsewhere, and so must not be copied.

    Raises:
        NotPlain: the value cannot be stored.
    """
    try:
        return _encode(value, refused)
    except RecursionError:
        raise NotPlain("a container that holds itself") from None


def _encode(value: Any, refused: Container[int]) -> Any:
    kind = type(value)
    if kind in SCALARS:
        return value
    if kind in (Tensor, torch.nn.Parameter) and id(value) not in refused:
        if value.layout == torch.strided and not value.is_meta and not value.is_quantized:
            return "tensor", value.detach(), value.is_cpu
    elif kind is np.ndarray or isinstance(value, np.generic):
        if value.dtype.kind in "biufc":
            content = torch.from_numpy(np.array(value).reshape(-1).view(np.uint8))
            return (
                "array" if kind is np.ndarray else "number",
                content,
                value.dtype.str,
                value.shape,
            )
    elif kind in _COLLECTIONS.values():
        return kind.__name__, [_encode(item, refused) for item in value]
    elif kind is deque:
        return "deque", [_encode(item, refused) for item in value], value.maxlen
    elif kind in _MAPPINGS.values():
        return kind.__name__, [_encode(pair, refused) for pair in value.items()]
    elif kind is random.Random:
        return "Random", value.getstate()
    elif kind is np.random.Generator:
        return "Generator", _encode(value.bit_generator.state, refused)
    elif kind is np.random.RandomState:
        return "RandomState", _encode(value.get_state(legacy=False), refused)
    elif kind is torch.Generator:
        return "torch.Generator", value.get_state(), value.device
    raise NotPlain(kind.__name__)


def decode(data: Any, device: torch.device) -> Any:
    """Undo `encode`. Tensors are copied, and go to `device` unless they were on the CPU."""
    if type(data) is not tuple:
        return data
    match data:
        case "tensor", tensor, is_cpu:
            return tensor.to("cpu" if is_cpu else device, copy=True)
        case ("array" | "number") as kind, content, dtype, shape:
            array = np.frombuffer(content.numpy().tobytes(), dtype).reshape(shape).copy()
            return array if kind == "array" else array[()]
        case "deque", items, limit:
            return deque((decode(item, device) for item in items), limit)
        case kind, items if kind in _COLLECTIONS:
            return _COLLECTIONS[kind](decode(item, device) for item in items)
        case kind, pairs if kind in _MAPPINGS:
            return _MAPPINGS[kind](dict(decode(pair, device) for pair in pairs))
    return _generator(data, device)


def _generator(data: tuple[Any, ...], device: torch.device) -> Any:
    kind, state = data[:2]
    if kind == "Random":
        generator = random.Random(0)
        generator.setstate(state)
        return generator
    if kind == "torch.Generator":
        return torch.Generator("cpu" if data[2].type == "cpu" else device).set_state(state.clone())
    state = decode(state, device)
    algorithms = {each.__name__: each for each in np.random.BitGenerator.__subclasses__()}
    bits = algorithms[state["bit_generator"]](0)
    if kind == "RandomState":
        legacy = np.random.RandomState(bits)
        legacy.set_state(state)
        return legacy
    bits.state = state
    return np.random.Generator(bits)


@torch.no_grad()
def overwrite(target: Any, source: Any) -> None:
    """Give a mutable value the contents of another of its type, so that all its users see them."""
    if isinstance(target, Tensor):
        target.data = source
    elif isinstance(target, np.ndarray):
        target[...] = source
    elif isinstance(target, list | deque):
        target.clear()
        target.extend(source)
    elif isinstance(target, dict | set):
        target.clear()
        target.update(source)
    elif isinstance(target, tuple):
        for item, new_item in zip(target, source, strict=True):
            overwrite(item, new_item)
    elif isinstance(target, random.Random):
        target.setstate(source.getstate())
    elif isinstance(target, np.random.Generator):
        target.bit_generator.state = source.bit_generator.state
    elif isinstance(target, np.random.RandomState):
        target.set_state(source.get_state(legacy=False))
    elif isinstance(target, torch.Generator):
        target.set_state(source.get_state())

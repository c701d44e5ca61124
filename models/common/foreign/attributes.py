"""Stores plain attributes of a foreign network as one more tensor of its state dict.

PyTorch saves only parameters and buffers. A network may also need a factor that it measured on its
first batch, or a matrix that its constructor drew. `pipelines/training/attributes.py` chooses these.
"""

from __future__ import annotations

import inspect
import io
import re
from ast import literal_eval
from collections.abc import Mapping
from types import ModuleType
from typing import Any

import torch
from torch import Tensor, nn

from models.common.foreign import plain

KEY = "vsr_attributes"
"""The name of the tensor in a state dict. A network that needs no attribute lacks it."""

_STEP = re.compile(r"\.(?!__)(\w+)|\[([^\]]+)\]")
"""One step of a path such as `self.blocks.0.ranges['low']`: an attribute, or the key of an item."""


def pack(values: Mapping[str, Any]) -> Tensor:
    """Return values that `plain.encode` takes, by their paths, as a tensor of bytes."""
    file = io.BytesIO()
    torch.save({path: plain.encode(value) for path, value in values.items()}, file)
    return torch.frombuffer(bytearray(file.getvalue()), dtype=torch.uint8)


def assign(network: nn.Module, packed: Tensor) -> None:
    """Give a network the values in a result of `pack`. No code of the tensor is run.

    Raises:
        ValueError: the network has no place for one of them.
    """
    file = io.BytesIO(packed.cpu().numpy().tobytes())
    device = next((each.device for each in network.parameters()), torch.device("cpu"))
    for path, data in torch.load(file, map_location="cpu", weights_only=True).items():
        owner, key = _place(network, path)
        value = plain.decode(data, device)
        if isinstance(owner, dict | list):
            owner[key] = value
        elif not isinstance(owner, nn.Module):
            object.__setattr__(owner, key, value)  # also for a frozen dataclass
        elif key in owner._parameters:  # of a layer in a plain list, which the state dict lacks
            getattr(owner, key).data = value
        elif isinstance(value, Tensor) and key not in owner._buffers:
            vars(owner).pop(key, None)
            if hasattr(owner, key):  # a default in the class forbids a buffer of this name
                setattr(owner, key, value)
            else:
                owner.register_buffer(key, value, persistent=False)  # it moves with the network
        else:
            setattr(owner, key, value)


def has_place(network: nn.Module, path: str) -> bool:
    """Whether `assign` can set the value at a path in this network."""
    try:
        _place(network, path)
    except ValueError:
        return False
    return True


def _place(network: nn.Module, path: str) -> tuple[Any, Any]:
    """Return the object in a network that holds the value at a path, and its name or key there.

    A path comes from a file, so it must not lead out of the network, into modules or classes.
    """
    steps = path.removeprefix("self")
    refusal = ValueError(f"the network has no place for its saved attribute `{path}`")
    if not steps or _STEP.sub("", steps):
        raise refusal
    *parents, (last_name, last_item) = _STEP.findall(steps)
    owner: Any = network
    try:
        for name, item in parents:
            owner = getattr(owner, name) if name else owner[literal_eval(item)]
            if isinstance(owner, ModuleType | type) or inspect.isroutine(owner):
                raise refusal
        key = last_name or literal_eval(last_item)
    except (AttributeError, LookupError, SyntaxError, TypeError) as error:
        raise refusal from error
    is_immutable = isinstance(owner, (tuple, *plain.SCALARS))
    if is_immutable or isinstance(owner, dict | list) != bool(last_item):
        raise refusal
    return owner, key

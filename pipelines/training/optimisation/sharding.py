"""Saves and loads the state of a sharded optimiser, a `ZeroRedundancyOptimizer`.

A checkpoint holds the state of all parameters, so it fits any number of ranks.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Mapping, Sequence
from typing import Any

import torch
from torch import Tensor, distributed


def gather_state(optimiser: Any, parameters: Sequence[Tensor]) -> dict[str, Any] | None:
    """Return the whole state dict on rank 0, in host memory; None on all other ranks.

    All ranks must call it. The optimiser's own `consolidate_state_dict` pickles each shard and
    converts it byte by byte, which takes minutes per GB.
    """
    tensors: dict[tuple[int, str], Tensor] = {}
    others: dict[tuple[int, str], Any] = {}
    for index, parameter in enumerate(parameters):
        for name, value in optimiser.optim.state.get(parameter, {}).items():
            if isinstance(value, Tensor):
                tensors[index, name] = value
            else:  # a user's optimiser may keep numbers or lists
                others[index, name] = _on_cpu(value)
    own_layout = {key: (value.shape, value.dtype) for key, value in tensors.items()}
    shards: list[Any] = [None] * distributed.get_world_size()
    distributed.all_gather_object(shards, (own_layout, others))
    if distributed.get_rank():
        for (index, _), value in tensors.items():
            distributed.send(value.to(parameters[index].device).contiguous(), 0)
        return None
    state: dict[int, dict[str, Any]] = {}
    for source, (layout, other_values) in enumerate(shards):
        for (index, name), (shape, dtype) in layout.items():
            if source:
                value = torch.empty(shape, dtype=dtype, device=parameters[index].device)
                distributed.recv(value, source)
            else:
                value = tensors[index, name]
            state.setdefault(index, {})[name] = value.cpu()
        for (index, name), value in other_values.items():
            state.setdefault(index, {})[name] = value
    return torch.optim.Optimizer.state_dict(optimiser) | {"state": dict(sorted(state.items()))}


def _on_cpu(value: Any) -> Any:
    if isinstance(value, Tensor):
        return value.cpu()
    if isinstance(value, dict):
        return {key: _on_cpu(item) for key, item in value.items()}
    if isinstance(value, deque):
        return deque(map(_on_cpu, value), value.maxlen)
    return type(value)(map(_on_cpu, value)) if isinstance(value, list | tuple) else value


def own_shard(
    optimiser: Any, parameters: Sequence[Tensor], whole: Mapping[str, Any]
) -> dict[str, Any]:
    """Return this rank's part of `whole`, a state dict of all parameters from `gather_state`.

    The result can be loaded into `optimiser.optim`, the inner optimiser that updates this rank's
    parameters. `parameters` are all parameters, in the order in which `whole` numbers them.
    """
    index_of = {id(parameter): index for index, parameter in enumerate(parameters)}
    state = {}
    groups = []
    count = 0
    for group, saved in zip(optimiser.optim.param_groups, whole["param_groups"], strict=True):
        places = range(count, count + len(group["params"]))
        for place, parameter in zip(places, group["params"], strict=True):
            if index_of[id(parameter)] in whole["state"]:
                state[place] = whole["state"][index_of[id(parameter)]]
        groups.append({**saved, "params": list(places)})
        count = places.stop
    return {**whole, "state": state, "param_groups": groups}


def adopt_settings(optimiser: Any) -> None:
    """Copy settings such as the learning rate from a sharded optimiser's inner optimiser to it.

    The inner one, `optimiser.optim`, is the user's, and has the settings. A scheduler sees only the
    outer one.
    """
    optimiser.defaults.update(optimiser.optim.defaults)
    for outer, inner in zip(optimiser.param_groups, optimiser.optim.param_groups, strict=True):
        outer.update({key: value for key, value in inner.items() if key != "params"})

"""Collects the state of a sharded optimiser on rank 0."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import torch
from torch import Tensor, distributed


def gather_state(optimiser: Any, parameters: Sequence[Tensor]) -> dict[str, Any] | None:
    """The state dict of a `ZeroRedundancyOptimizer`, in host memory; None on all other ranks.

    All ranks must call it. The optimiser's own `consolidate_state_dict` pickles each shard and
    converts it byte by byte, which takes minutes per GB.
    """
    rank = distributed.get_rank()
    own = {
        (index, name): value
        for index, parameter in enumerate(parameters)
        for name, value in optimiser.optim.state.get(parameter, {}).items()
    }
    layouts: list[Any] = [None] * distributed.get_world_size()
    distributed.all_gather_object(layouts, {key: (v.shape, v.dtype) for key, v in own.items()})
    if rank:
        for (index, _), value in own.items():
            distributed.send(value.to(parameters[index].device).contiguous(), 0)
        return None
    state: dict[int, dict[str, Tensor]] = {}
    for source, layout in enumerate(layouts):
        for (index, name), (shape, dtype) in layout.items():
            if source:
                value = torch.empty(shape, dtype=dtype, device=parameters[index].device)
                distributed.recv(value, source)
            else:
                value = own[index, name]
            state.setdefault(index, {})[name] = value.cpu()
    return torch.optim.Optimizer.state_dict(optimiser) | {"state": dict(sorted(state.items()))}

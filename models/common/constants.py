"""Constants on a network's device, without an upload in every pass.

An upload makes the host wait, and a CUDA graph cannot contain one.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import lru_cache, wraps

import torch
from torch import Tensor

_in_graphs: dict[int, object] = {}
"""The cached results that a CUDA graph reads. It has only their addresses, so they must stay."""


def numbers(values: Sequence[float], like: Tensor) -> Tensor:
    """Return a few numbers as a vector with the dtype and device of `like`."""
    if like.is_cpu:
        return like.new_tensor(values)
    return torch.stack([like.new_full((), value) for value in values])


def cached[**Arguments, Result](
    count: int,
) -> Callable[[Callable[Arguments, Result]], Callable[Arguments, Result]]:
    """Keep the latest `count` results of a function that makes tensors. Do not modify them.

    Its arguments must be hashable, and include the device. The tensors can be used in a training
    even if they were made in inference mode.
    """

    def decorate(make: Callable[Arguments, Result]) -> Callable[Arguments, Result]:
        latest: Callable[..., Result] = lru_cache(count)(torch.inference_mode(False)(make))

        @wraps(make)
        def get(*arguments: Arguments.args, **named: Arguments.kwargs) -> Result:
            result = latest(*arguments, **named)
            if torch.cuda.is_initialized() and torch.cuda.is_current_stream_capturing():
                _in_graphs[id(result)] = result
            return result

        return get

    return decorate

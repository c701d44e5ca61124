"""Replays the larger parts of a network as CUDA graphs while it restores one clip.

A recurrent network calls the same part for every frame. In reduced precision, a fast GPU finishes
its kernels sooner than the host can launch them.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from typing import Any

import torch
from torch import nn

from pipelines.restoring.compilation import parts, with_forwards
from pipelines.support.machine import graphs

_PLAIN_CALLS = 3
"""A part that is called no more often than this in a clip would not pay for its graph."""


class ReplayedParts:
    """The graphs of a network's parts. The network must stay on its device, in its layout."""

    def __init__(self, network: nn.Module, device: torch.device) -> None:
        self._forwards: dict[nn.Module, Callable[..., Any]] = {}
        for part in parts(network):
            replayed = graphs.Replayed(partial(_call, part.forward), device, _PLAIN_CALLS)
            self._forwards[part] = partial(_replay, replayed)

    @contextmanager
    def in_use(self) -> Iterator[None]:
        """Let the network use them during the block, which must compute no gradients."""
        with with_forwards(self._forwards):
            yield


def _call(forward: Callable[..., Any], inputs: tuple[Any, ...], named: dict[str, Any]) -> Any:
    return forward(*inputs, **named)


def _replay(replayed: graphs.Replayed[Any], /, *inputs: Any, **named: Any) -> Any:
    result = replayed(inputs, named)
    return graphs.copy_of(result) if replayed.is_replaying else result

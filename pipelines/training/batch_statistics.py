"""Decides whether a batch that does not fit the GPU may be computed in smaller parts."""

from __future__ import annotations

from collections.abc import Iterable

from torch import nn
from torch.nn.modules.batchnorm import _BatchNorm

from pipelines.support.errors import VSRError


def check_divisible(networks: Iterable[nn.Module]) -> None:
    """Raise `VSRError` if smaller micro-batches would change what one of these networks learns.

    They would under batch normalisation, unless it is in evaluation mode with stored statistics.
    """
    for network in networks:
        for name, layer in network.named_modules():
            if isinstance(layer, _BatchNorm) and (layer.training or layer.running_mean is None):
                raise VSRError(
                    "the GPU ran out of memory, and a smaller part of the batch would change the "
                    f"batch normalisation in {name}: use a larger GPU, or lower `batch`, `crop` or "
                    "`clip_length`."
                )

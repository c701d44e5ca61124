"""Activation checkpointing: saves memory by recomputing activations in the backward pass.

The gradients stay the same.

Source: Chen et al., "Training Deep Nets with Sublinear Memory Cost", arXiv:1604.06174.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import partial
from typing import Any

import torch
from torch import nn
from torch.utils.checkpoint import checkpoint

from models import Network
from models.backbones.any_scale import Head
from models.backbones.edvr import PCDAlignment
from models.common.blocks import ResidualBlockNoBN, SubPixelNetwork
from models.common.deform import SecondOrderDeformAlignment

_KINDS = (SecondOrderDeformAlignment, PCDAlignment, Head)


def recompute(network: nn.Module) -> None:
    """Enable activation checkpointing in a network, in place.

    It covers chains of residual blocks, deformable alignments and the upsampling.
    """
    if isinstance(network, Network):
        network.recomputes = True
    for module in _heavy(network):
        module.forward = partial(_with_checkpointing, module.forward)
    if isinstance(network, SubPixelNetwork):
        network.upsample = partial(_with_checkpointing, network.upsample)  # type: ignore[method-assign]


def _heavy(module: nn.Module) -> Iterator[nn.Module]:
    """Yield the outermost submodules of the kinds whose activations take the most memory."""
    chain = (
        isinstance(module, nn.Sequential)
        and len(module) > 0
        and all(isinstance(block, ResidualBlockNoBN) for block in module)
    )
    if chain or isinstance(module, _KINDS):
        yield module
    else:
        for child in module.children():
            yield from _heavy(child)


# Used with `partial` instead of a closure, so that a deep copy of the network calls its own
# methods.
def _with_checkpointing(method: Callable[..., Any], *arguments: Any) -> Any:
    if not torch.is_grad_enabled():
        return method(*arguments)
    return checkpoint(method, *arguments, use_reentrant=False)

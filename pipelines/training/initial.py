"""Weight initialisation for short trainings.

Published recipes start from PyTorch's default weights and train for hundreds of thousands of steps.
In the first few hundred, restoration networks only learn to add nothing to their base, and flow
networks to predict no motion.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

import torch
from torch import nn

from models import Network
from models.common.blocks import LEAK
from models.common.near_base import OwnInitialisation
from pipelines.support.errors import VSRError

if TYPE_CHECKING:
    from models.spynet import SPyNet

_LAST_FACTOR = 0.1
"""Factor on a flow network's last weights: the initial flow is near zero, but gradients pass."""

_DIFFERENCE = 8.0
"""Weight of two frames' difference, relative to their sum, in a flow network's first layer."""


@torch.no_grad()
def initialise_near_base(network: Network) -> None:
    """Initialise a restoration network so that its first output is its base, the upsampled input.

    - The layer `network.last` is zero. A random residual would have to be unlearnt first, and deep
      networks unlearn their features with it.
    - Other convolutions, and the hidden layers of a perceptron that ends in `last`, keep the
      variance of features (He et al., "Delving Deep into Rectifiers", ICCV 2015, Eq. 15).
    - Blocks that subclass `OwnInitialisation` decide for themselves. Layers that are frozen or
      zero stay as they are.

    Raises:
        VSRError: the network has no layer `last`.
    """
    last = network.last_layer
    if not isinstance(last, nn.Conv2d | nn.Conv3d | nn.Linear):
        raise VSRError(
            f"`initial: near_base` needs the last convolution or linear layer of {network.name} as "
            "its attribute `last`: add that to its class, or set `initial` to default."
        )
    blocks = [block for block in network.modules() if isinstance(block, OwnInitialisation)]
    skipped = {id(layer) for block in blocks if block.keeps_layers for layer in block.modules()}
    for layer in network.modules():
        if (
            isinstance(layer, nn.Conv2d | nn.Conv3d)
            and layer is not last
            and id(layer) not in skipped
            and _learns(layer)
        ):
            _he(layer, LEAK)
    for block in blocks:
        block.initialise_near_base()
    chain = next(
        (
            layer
            for layer in network.modules()
            if isinstance(layer, nn.Sequential) and layer[-1] is last
        ),
        nn.Sequential(),
    )
    for layer in list(chain)[1:-1]:
        if isinstance(layer, nn.Linear):
            _he(layer)
    for parameter in last.parameters():
        nn.init.zeros_(parameter)


@torch.no_grad()
def initialise_flow_network(network: SPyNet) -> None:
    """Initialise a flow network.

    Neighbouring frames are nearly equal, and motion shows only in their difference. A first layer
    with independent weights for the two frames hardly sees it. Here each filter applies one random
    kernel to their sum and another, scaled by `_DIFFERENCE`, to their difference. The initial flow
    is near zero.
    """
    for level in network.basic_module:
        first, *hidden, last = (layer for layer in level.modules() if isinstance(layer, nn.Conv2d))
        for layer in (first, *hidden):
            _he(layer)
        _he(last)
        last.weight.mul_(_LAST_FACTOR)
        total, difference = first.weight[:, :3].clone(), first.weight[:, 3:6] * _DIFFERENCE
        first.weight[:, :3] = (total + difference) / 2**0.5
        first.weight[:, 3:6] = (total - difference) / 2**0.5


def _learns(layer: nn.Conv2d | nn.Conv3d) -> bool:
    return layer.weight.requires_grad and bool(layer.weight.any())


def _he(layer: nn.Conv2d | nn.Conv3d | nn.Linear, leak: float = 0.0) -> None:
    """He initialisation for rectifiers of negative slope `leak`, with a bias of zero."""
    nn.init.kaiming_normal_(layer.weight, a=leak)
    if layer.bias is not None:
        nn.init.zeros_(layer.bias)

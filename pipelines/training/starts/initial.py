"""Weight initialisation for short trainings.

Published recipes start from PyTorch's default weights and train for hundreds of thousands of steps.
In the first few hundred, restoration networks only learn to add nothing to their base, and flow
networks to predict no motion.
"""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from fnmatch import fnmatchcase
from typing import TYPE_CHECKING

import torch
from torch import Tensor, nn
from torch.nn.modules.module import register_module_parameter_registration_hook

from models import Network
from models.common import foreign
from models.common.blocks import LEAK
from models.common.near_base import OwnInitialisation
from models.common.registry import is_foreign
from pipelines import networks
from pipelines.support.errors import VSRError

if TYPE_CHECKING:
    from models.spynet import SPyNet

Layer = nn.Conv2d | nn.Conv3d | nn.Linear
"""The layers that `near_base` initialises."""

_LAST_FACTOR = 0.1
"""Factor on a flow network's last weights: the initial flow is near zero, but gradients pass."""

_DIFFERENCE = 8.0
"""Weight of two frames' difference, relative to their sum, in a flow network's first layer."""


def output_layer(network: Network) -> Layer | None:
    """Return the layer that `near_base` sets to zero: the network's `last`, if it has one.

    In a foreign network, `last` may also be an `nn.Sequential`, whose last layer then counts.
    """
    last = network.last_layer
    if isinstance(last, nn.Sequential) and is_foreign(network):
        last = next((part for part in reversed(last) if list(part.parameters())), None)
    return last if isinstance(last, Layer) else None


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
    last = output_layer(network)
    if last is None:
        raise VSRError(
            f"`initial: near_base` needs the last convolution or linear layer of {network.name} as "
            "its attribute `last`: add that to its class, or set `initial` to default."
        )
    blocks = [block for block in network.modules() if isinstance(block, OwnInitialisation)]
    skipped: set[int] = set()
    for block in blocks:
        if block.keeps_layers:
            skipped.update(map(id, block.modules()))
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
            if isinstance(layer, nn.Sequential) and len(layer) and layer[-1] is last
        ),
        nn.Sequential(),
    )
    for layer in list(chain)[1:-1]:
        if isinstance(layer, nn.Linear):
            _he(layer)
    for parameter in last.parameters():
        nn.init.zeros_(parameter)


@contextmanager
def recorded_draws() -> Iterator[dict[nn.Module, Tensor]]:
    """Record PyTorch's random state at the creation of each layer in the block.

    It yields a dict from layer to state, which fills as layers are created. With these states,
    `initialise_unset` can tell whether a layer still has PyTorch's default weights.
    """
    states: dict[nn.Module, Tensor] = {}

    def record(layer: nn.Module, name: str, parameter: Tensor) -> None:
        states.setdefault(layer, torch.get_rng_state())

    with register_module_parameter_registration_hook(record):
        yield states


@torch.no_grad()
def initialise_unset(
    network: Network, draws: Mapping[nn.Module, Tensor], frozen: tuple[str, ...]
) -> list[str]:
    """Apply `initialise_near_base` to a foreign network, but keep weights that were set on purpose.

    A layer keeps its weights if it is frozen, or if they are not the default ones that PyTorch drew
    for it. The project's own blocks, which a user's network may contain, always replace the
    defaults. Their layers therefore keep only nonzero weights that are the same for every seed,
    such as pretrained ones.

    Args:
        draws: from `recorded_draws` around the network's creation.
        frozen: the prefixes of the parameters that the recipe freezes.

    Returns:
        The names of the layers that kept their weights, where `near_base` would have changed them.
    """
    with torch.random.fork_rng(devices=[]):
        again = networks.create(network.name, **network.options)
    # An adapter is ours, but the layers inside it are not, and a recipe names them without it.
    module = network.get_submodule("network") if network.wraps_foreign else network
    redrawn = (again.get_submodule("network") if network.wraps_foreign else again).state_dict()
    blocks = [block for block in module.modules() if foreign.is_ours(type(block))]
    ours: set[nn.Module] = set()
    for block in blocks:
        ours.update(block.modules())
    deliberate: dict[str, list[tuple[Tensor, Tensor]]] = {}
    for name, layer in module.named_modules():
        if not isinstance(layer, Layer):
            continue
        key = f"{name}.weight"
        if layer in ours:
            is_set = (
                key in redrawn and bool(layer.weight.any()) and layer.weight.equal(redrawn[key])
            )
        else:
            is_set = layer not in draws or not _is_as_drawn(layer, draws[layer])
        is_frozen = any(fnmatchcase(key, f"{prefix}*") for prefix in frozen)
        if is_set or is_frozen or not all(p.requires_grad for p in layer.parameters()):
            deliberate[name] = [(value, value.clone()) for value in layer.parameters()]
    initialise_near_base(network)
    spared = []
    for name, pairs in deliberate.items():
        if not all(parameter.equal(value) for parameter, value in pairs):
            spared.append(name)
            for parameter, value in pairs:
                parameter.copy_(value)
    return spared


def _is_as_drawn(layer: Layer, state: Tensor) -> bool:
    """Whether a layer has PyTorch's default weights, drawn from this state of the generator."""
    generator = torch.Generator().set_state(state)
    bound = 1 / math.sqrt(layer.weight[0].numel())
    return isinstance(layer.weight, nn.Parameter) and all(
        value.cpu()
        .float()
        .allclose(torch.empty(value.shape).uniform_(-bound, bound, generator=generator), atol=1e-6)
        for value in (layer.weight, layer.bias)
        if value is not None
    )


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
    """Whether a layer is trainable and has any nonzero weight. Others are not initialised anew."""
    return layer.weight.requires_grad and bool(layer.weight.any())


def _he(layer: Layer, leak: float = 0.0) -> None:
    """He initialisation for rectifiers of negative slope `leak`, with a bias of zero."""
    nn.init.kaiming_normal_(layer.weight, a=leak)
    if layer.bias is not None:
        nn.init.zeros_(layer.bias)

"""Finds the plain attributes without which a foreign network would restore other frames.

A network is validated and tested as a new instance that gets the state dict. These attributes are
added to that state dict, so the new instance is the trained network. What only describes the last
clip is left out, such as its frames, or BasicVSR++'s flag `is_mirror_extended`.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

import torch
from torch import Tensor

from models import Network
from models.common.foreign import attributes, guard, plain
from pipelines.own_code import results
from pipelines.own_code.inventory import Inventory
from pipelines.params import Training
from pipelines.priors import kinds

_SET_BY_US = {"self.recomputes", "self.prompt"}
_FIRST, _SECOND, _STILL = range(3)
"""The seeds of the random clips on which a network is tried."""


@dataclass(frozen=True)
class Needed:
    """What a new instance of a network lacks.

    Attributes:
        packed: the attributes that it needs, see `attributes.pack`; None if it needs none.
        of_last_clip: the names of the attributes that it is better off without.
    """

    packed: Tensor | None = None
    of_last_clip: frozenset[str] = frozenset()


@torch.no_grad()
def needed_by(network: Network, recipe: Training, new_instance: Callable[[], Network]) -> Needed:
    """Compare a network in training with new instances, on random clips of the recipe's size.

    Args:
        new_instance: creates the network anew, with its parameters and buffers only.
    """
    probed = new_instance()
    created = _inventory(probed).variables
    values = {}
    for name, variable in _inventory(network).variables.items():
        is_same = name in created and created[name].content == variable.content
        is_own = name.startswith("self.") and name not in _SET_BY_US
        if is_own and variable.is_plain and not is_same and attributes.has_place(probed, name):
            values[name] = variable.value
    if not values:
        return Needed()

    without, rewritten, set_by_still_clip = _probe(probed, recipe)
    of_last_clip = set()
    for name, value in values.items():
        first_value = created[name].value if name in created else None
        if name in rewritten:
            if not _is_statistic(value, first_value):
                of_last_clip.add(name)
        elif name in set_by_still_clip:
            of_last_clip.add(name)
    learnt = {name: value for name, value in values.items() if name not in of_last_clip}
    if not learnt:
        return Needed(None, frozenset(of_last_clip))

    packed = attributes.pack(learnt)
    complete = new_instance()
    attributes.assign(complete, packed)
    device = _device(network).type
    has_effect = not results.agree(without, _restore(complete, recipe, _FIRST), device)
    return Needed(packed if has_effect else None, frozenset(of_last_clip))


@torch.no_grad()
def leaks_state(network: Network, recipe: Training) -> bool:
    """Whether a plain loop gets other frames of a clip after a moving or a still clip than at first."""
    with guard.without_undoing():
        first = _restore(network, recipe, _FIRST)
        for seed in _SECOND, _STILL:
            _restore(network, recipe, seed)
            if not results.agree(first, _restore(network, recipe, _FIRST), _device(network).type):
                return True
    return False


def _probe(network: Network, recipe: Training) -> tuple[Any, set[str], set[str]]:
    """Restore two moving clips and a still one in turn, as a plain loop would.

    Returns:
        The frames of the first clip, and the names of the variables that the second clip changed,
        and of those that the still one changed.
    """
    frames = None
    changes: list[set[str]] = [set(), set(), set()]
    # A network may fail without its attributes, or with those of the clip before.
    with guard.without_undoing(), suppress(Exception):
        for seed in _FIRST, _SECOND, _STILL:
            before = _inventory(network)
            restored = _restore(network, recipe, seed)
            frames = restored if seed == _FIRST else frames
            changes[seed] = set(_inventory(network).changed_since(before))
    return frames, changes[_SECOND], changes[_STILL]


def _is_statistic(value: Any, first_value: Any) -> bool:
    """Whether a value that every clip changes is a count or a mean, and not that clip's state.

    It is if it is a number, or has the shape that the constructor gave it.
    """
    if type(value) in plain.SCALARS:
        return True
    if hasattr(value, "shape"):
        return first_value is not None and value.shape == getattr(first_value, "shape", ())
    if isinstance(value, dict) and isinstance(first_value, dict):
        return all(_is_statistic(item, first_value.get(key)) for key, item in value.items())
    return False


def _restore(network: Network, recipe: Training, seed: int) -> Any:
    """Restore the random clip of a seed, which has the size of a training sample."""
    count = network.window or max(recipe.clip_length * (1 + recipe.mirror), network.min_frames)
    generator = torch.Generator().manual_seed(seed)
    side, device = recipe.crop, _device(network)
    clip = torch.rand(1, count, 3, side, side, generator=generator)
    if seed == _STILL:
        clip = clip[:, :1].expand_as(clip).clone()
    priors = {}
    for name, kind in zip(network.priors, kinds.of_network(network).values(), strict=True):
        priors[name] = torch.rand(1, count, *kind.shape(side, side), generator=generator).to(device)
    return results.copied(network(clip.to(device), **priors))


def _inventory(network: Network) -> Inventory:
    return Inventory(network, skipped=set(map(id, network.state_dict(keep_vars=True).values())))


def _device(network: Network) -> torch.device:
    return next((parameter.device for parameter in network.parameters()), torch.device("cpu"))

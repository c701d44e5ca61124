"""Initialises networks with the parameters of trained ones."""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path
from typing import NamedTuple

import torch
from torch import Tensor, nn

from models import Network
from models.common.frozen import Frozen
from pipelines import networks
from pipelines.params.methods import PIPELINE
from pipelines.support.errors import VSRError
from pipelines.training import saved_network

State = dict[str, Tensor]


class Beginning(NamedTuple):
    """What a network was initialised with."""

    note: str
    """For people: the trained networks, the modules of theirs that were not used, and the modules that are new or random. May be empty."""
    random: tuple[str, ...]
    """Subnetworks, such as a flow network, with random initial weights, here or in the trained network that they come from."""
    missing: tuple[str, ...] = ()
    """Parameters that no trained network had."""


def begin_with(network: Network, folder: Path) -> Beginning:
    """Copy the parameters of the trained networks in a folder into a network, one after the other.

    If a trained network is of the type of a part of `network`, such as its flow network, it goes there. Otherwise parameters are matched
    by name. A top-level module is copied whole, or not at all if the two networks share none of its parameter names. From a network of
    another scale, the output layer `last` is not copied if its shape differs. The frozen
    parts of the trained networks and of pipelines are attached last.

    Raises:
        VSRError: the folder has no network, a module differs in its parameters, no module of a trained network fits, or a frozen part
            does not.
    """
    notes: list[str] = []
    copied: set[str] = set()
    scopes: dict[str, nn.Module] = {}
    random: dict[
        str, str
    ] = {}  # copied parts that began at random, with the trained network where they did
    offered: dict[str, Frozen] = {}
    fresh: list[str] = []  # parameters of an output layer for another scale
    for origin in saved_network.origins(folder):
        source = networks.load(origin.weights)
        # A pipeline was chosen for its parts, so they replace those that another network of a join brings along.
        own = {name: part for name, part in source.frozen.items() if part.source}
        offered = offered | own if source.name == PIPELINE else own | offered
        if source.name == PIPELINE:
            if not network.frozen:
                raise VSRError(
                    f"{network.name} uses no part of the pipeline {origin.name}: choose another start or, for SDATC, add "
                    "`pretrained: [unet, vae]` to the options of its profile."
                )
            notes.append(f"begins with {origin.name} ({origin.note})")
            continue
        part = next(
            (name for name, child in network.named_children() if isinstance(source, type(child))),
            None,
        )
        prefix, scope = ("", network) if part is None else (f"{part}.", network.get_submodule(part))
        scopes[prefix] = scope
        ours, theirs = _by_module(scope), _by_module(source)
        shared = [
            module for module in theirs if theirs[module].keys() & ours.get(module, {}).keys()
        ]
        if not shared:
            raise VSRError(
                f"{network.name} can use no module of {origin.name} ({source.name}): choose another start."
            )
        if (
            source.scale != network.scale
            and not part
            and (rescaled := _output_layer(network, source))
        ):
            fresh += rescaled
            notes.append(
                f"its last layer is new, for the scale {network.scale:g} instead of {source.scale:g}"
            )
            for name in rescaled:
                module = name.partition(".")[0]
                theirs[module][name] = ours[module][name]
        for module in shared:
            _copy(
                theirs[module],
                ours[module],
                f"{network.name} cannot start from {origin.name} ({source.name})",
                prefix,
            )
        copied |= {prefix + module for module in shared}
        for name in [part] if part else shared:
            random.pop(name, None)
        random |= {name: origin.name for name in origin.random if not part and name in shared}
        notes.append(f"{f'its {part} ' if part else ''}begins with {origin.name} ({origin.note})")
        unused = [module for module in theirs if module not in shared]
        if unused:
            notes.append(f"not used of it: {', '.join(unused)}")
    try:
        network.attach(offered)
    except ValueError as error:
        raise VSRError(str(error)) from error
    untouched = [part for part in networks.subnetworks(network) if not _includes(copied, part)]
    # If only parts were copied, everything else is new and goes without saying.
    new = [
        prefix + module
        for prefix, scope in scopes.items()
        for module in _by_module(scope)
        if prefix + module not in untouched and not _includes(copied, prefix + module)
    ]
    if new:
        notes.append(f"new: {', '.join(new)}")
    notes += [f"the {part} of {origin} began at random" for part, origin in random.items()]
    notes += [f"its {part} begins at random" for part in untouched]
    missing = [
        key
        for key, _ in network.named_parameters()
        if not any(f"{key}.".startswith(f"{module}.") for module in copied)
    ]
    return Beginning("; ".join(notes), (*random, *untouched), (*missing, *fresh))


def _output_layer(network: Network, source: Network) -> list[str]:
    """The names of the parameters of a network's layer `last` that have another shape in `source`."""
    last, theirs = getattr(network, "last", None), source.state_dict()
    own = (
        {id(parameter) for parameter in last.parameters()} if isinstance(last, nn.Module) else set()
    )
    return [
        name
        for name, value in network.named_parameters()
        if id(value) in own and theirs.get(name, value).shape != value.shape
    ]


def _includes(copied: Iterable[str], module: str) -> bool:
    """Whether a module, or one inside it, was copied."""
    return any(name == module or name.startswith(f"{module}.") for name in copied)


def _by_module(network: nn.Module) -> dict[str, State]:
    """The parameters and buffers of a network by name, grouped by top-level module."""
    modules: dict[str, State] = {}
    for name, value in network.state_dict().items():
        modules.setdefault(name.partition(".")[0], {})[name] = value
    return modules


def _copy(source: State, target: State, failure: str, prefix: str) -> None:
    """Copy a module's parameters in place.

    Raises:
        VSRError: the two differ in names or shapes; `failure` begins the message.
    """
    for name in {**target, **source}:
        if name not in source or name not in target:
            where = "the former" if name in target else "the latter"
            raise VSRError(
                f"{failure}: only {where} has {prefix}{name}; choose an initial checkpoint with the same options."
            )
        if source[name].shape != target[name].shape:
            shapes = " and ".join(str(tuple(state[name].shape)) for state in (target, source))
            raise VSRError(
                f"{failure}: {prefix}{name} has the shapes {shapes}; choose an initial checkpoint with the same options."
            )
    with torch.no_grad():
        for name, value in target.items():
            value.copy_(source[name])

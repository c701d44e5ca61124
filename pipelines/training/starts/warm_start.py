"""Initialises networks with the parameters of trained ones."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from pathlib import Path
from typing import NamedTuple

import torch
from torch import Tensor, nn

from models import Network
from models.backbones.adapter import PREFIX, Adapter
from models.common.foreign import attributes
from models.common.frozen import Frozen
from pipelines import networks
from pipelines.params.methods import PIPELINE
from pipelines.support.errors import VSRError
from pipelines.training import saved_network

State = dict[str, Tensor]

_ADVICE = (
    "choose an initial checkpoint with the same options, or add `strict: false` to the experiment "
    "to load the tensors that fit."
)


class Beginning(NamedTuple):
    """A report of how `begin_with` initialised a network."""

    note: str
    """A readable summary: the checkpoints used, their unused modules, and new or random modules.

    It may be empty.
    """
    random: tuple[str, ...]
    """Subnetworks, such as a flow network, that began with random weights.

    That may have been here, or in the training of the checkpoint that they come from.
    """
    missing: tuple[str, ...] = ()
    """The names of the parameters that no checkpoint provided."""


def begin_with(network: Network, folder: Path | None, strict: bool = True) -> Beginning:
    """Initialise a network in place from the trained networks in a folder, one after the other.

    If a trained network has the type of a submodule of `network`, such as its flow network, it is
    copied into that submodule. Otherwise parameters are matched by name. A top-level module is
    copied whole, or not at all if the two networks share none of its parameter names. From a
    network of another scale, the output layer `last` is not copied if its shape differs. A network
    may leave out further parameters by a method `inherits(name)`. The frozen
    parts of the trained networks and of pipelines are attached last. The top-level modules of a
    plain class are its own, and not those of its adapter.

    Args:
        folder: None for a training from scratch.
        strict: if false, a module that differs gets those tensors that fit in name and shape.

    Raises:
        VSRError: the folder has no network, a module differs in its parameters and `strict` is
            true, nothing of a trained network fits, or a frozen part does not fit.
    """
    notes: list[str] = []
    copied: set[str] = set()
    scopes: dict[str, nn.Module] = {}
    # Copied parts that began with random weights, each with the trained network in which it did.
    random: dict[str, str] = {}
    offered: dict[str, Frozen] = {}
    fresh: list[str] = []  # tensors of copied modules that keep their initial values
    for origin in saved_network.origins(folder) if folder else ():
        source = networks.load(origin.weights)
        # A pipeline was chosen for its parts, so they replace those that another network of a join
        # brings along.
        source_parts = {name: part for name, part in source.frozen.items() if part.source}
        offered = offered | source_parts if source.name == PIPELINE else source_parts | offered
        if source.name == PIPELINE:
            if not network.frozen:
                raise VSRError(
                    f"{network.name} uses no part of the pipeline {origin.name}: choose another "
                    "start or, for SDATC, add `pretrained: [unet, vae]` to the options of its "
                    "profile."
                )
            notes.append(f"begins with {origin.name} ({origin.note})")
            continue
        if network.wraps_foreign and source.wraps_foreign and not network.state_dict():
            try:
                network.build(source.state_dict())  # `image` has the layers of its start
            except ValueError as error:
                raise VSRError(
                    f"{network.name} cannot start from {origin.name}: {error}"
                ) from error
        part = _child_like(network, source)
        prefix, scope = ("", network) if part is None else (f"{part}.", network.get_submodule(part))
        scopes[prefix] = scope
        target_modules = _by_module(scope)
        source_modules = _by_module(source, getattr(scope, "inherits", None))
        shared = _shared(source_modules, target_modules)
        if not shared or not (strict or fitting_tensors(source.state_dict(), scope.state_dict())):
            raise VSRError(
                f"{network.name} can use no module of {origin.name} ({source.name}): choose "
                "another start."
            )
        if (
            source.scale != network.scale
            and not part
            and (rescaled := _output_layer(network, source))
        ):
            fresh += rescaled
            notes.append(
                f"its last layer is new, for the scale {network.scale:g} instead of "
                f"{source.scale:g}"
            )
            for name in rescaled:
                module = module_of(name, network)
                source_modules[module][name] = target_modules[module][name]
        failure = f"{network.name} cannot start from {origin.name} ({source.name})"
        skipped = []
        for module in shared:
            stored, wanted = source_modules[module], target_modules[module]
            if not strict:
                fitting = fitting_tensors(stored, wanted)
                skipped += [prefix + name for name in wanted | stored if name not in fitting]
                fresh += [prefix + name for name in wanted if name not in fitting]
                stored, wanted = fitting, {name: wanted[name] for name in fitting}
            _copy(stored, wanted, failure, prefix)
        if source.vsr_attributes is not None:
            _take_attributes(scope, source, failure)
        copied |= {prefix + module for module in shared}
        for name in [part] if part else shared:
            random.pop(name, None)
        random |= {name: origin.name for name in origin.random if not part and name in shared}
        subject = f"its {part} " if part else ""
        notes.append(f"{subject}begins with {origin.name} ({origin.note})")
        unused = [module for module in source_modules if module not in shared]
        if unused:
            notes.append(f"not used of it: {_listed(unused, source)}")
        if skipped:
            notes.append(f"not loaded, because they do not fit: {_listed(skipped, network)}")
    try:
        network.attach(offered)
    except ValueError as error:
        raise VSRError(str(error)) from error
    untouched = [part for part in networks.subnetworks(network) if not _includes(copied, part)]
    # If only parts were copied, everything else is obviously new, and is not listed.
    new = []
    for prefix, scope in scopes.items():
        for module in _by_module(scope):
            path = prefix + module
            if path not in untouched and not _includes(copied, path):
                new.append(path)
    if new:
        notes.append(f"new: {_listed(new, network)}")
    notes += [f"the {part} of {origin} began at random" for part, origin in random.items()]
    notes += [f"its {part} begins at random" for part in untouched]
    missing = [key for key, _ in network.named_parameters() if not _is_inside(key, copied)]
    return Beginning("; ".join(notes), (*random, *untouched), (*missing, *fresh))


def modules_from(network: Network, source: Network) -> list[str]:
    """Return the dotted names of the modules that `begin_with` copies from a trained network."""
    part = _child_like(network, source)
    prefix, scope = ("", network) if part is None else (f"{part}.", network.get_submodule(part))
    offered = _by_module(source, getattr(scope, "inherits", None))
    return [prefix + module for module in _shared(offered, _by_module(scope))]


def _shared(source: dict[str, State], target: dict[str, State]) -> list[str]:
    """Return the names of the modules in which two results of `_by_module` share a tensor."""
    return [module for module in source if source[module].keys() & target.get(module, {}).keys()]


def _take_attributes(target: nn.Module, source: Network, failure: str) -> None:
    """Give a network the plain attributes without which the weights of `source` are of no use.

    Raises:
        VSRError: it has no place for them; `failure` begins the message.
    """
    assert source.vsr_attributes is not None
    try:
        attributes.assign(target, source.vsr_attributes)
    except ValueError as error:
        raise VSRError(f"{failure}: {error}; choose another start.") from error
    if isinstance(target, Network):
        target.keep_attributes(source.vsr_attributes)


def _child_like(network: Network, source: Network) -> str | None:
    """Return the name of the first direct submodule that has the type of `source`, or None."""
    for name, child in network.named_children():
        # Every network is an `nn.Module`, so a child of exactly that type says nothing.
        if isinstance(source, type(child)) and type(child) is not nn.Module:
            return name
    return None


def _output_layer(network: Network, source: Network) -> list[str]:
    """Return the names of the parameters of the layer `last` whose shape differs in `source`."""
    last = getattr(network, "last", None)
    if not isinstance(last, nn.Module):
        return []
    source_state = source.state_dict()
    last_ids = {id(parameter) for parameter in last.parameters()}
    return [
        name
        for name, value in network.named_parameters()
        if id(value) in last_ids and source_state.get(name, value).shape != value.shape
    ]


def _includes(copied: Iterable[str], module: str) -> bool:
    """Return whether a module, or one inside it, is among the `copied` ones."""
    return any(name == module or name.startswith(f"{module}.") for name in copied)


def _is_inside(parameter: str, modules: Iterable[str]) -> bool:
    """Return whether the parameter of this dotted name is one of `modules` or belongs to one."""
    return any(f"{parameter}.".startswith(f"{module}.") for module in modules)


def _by_module(network: nn.Module, wanted: Callable[[str], bool] | None = None) -> dict[str, State]:
    """Return a network's state dict, grouped by top-level module.

    If `wanted` is given, only the names for which it returns true are included.
    """
    modules: dict[str, State] = {}
    for name, value in network.state_dict().items():
        if name != attributes.KEY and (wanted is None or wanted(name)):
            modules.setdefault(module_of(name, network), {})[name] = value
    return modules


def module_of(name: str, network: nn.Module) -> str:
    """Return the dotted name of the top-level module that has the tensor `name`."""
    wrapper = PREFIX if isinstance(network, Adapter) and name.startswith(PREFIX) else ""
    return wrapper + name.removeprefix(wrapper).partition(".")[0]


def _listed(names: Iterable[str], network: Network) -> str:
    """Join the names of a network's modules or tensors, as its own class spells them."""
    wrapper = PREFIX if isinstance(network, Adapter) else ""
    return ", ".join(name.removeprefix(wrapper) for name in names)


def fitting_tensors(source: State, target: State) -> State:
    """Return the tensors of `source` that `target` has under the same name, in the same shape."""
    fitting = {}
    for name, value in source.items():
        if name in target and target[name].shape == value.shape:
            fitting[name] = value
    return fitting


def _copy(source: State, target: State, failure: str, prefix: str) -> None:
    """Copy the tensors of `source` into those of `target`, in place.

    Raises:
        VSRError: the two differ in names or shapes; `failure` begins the message.
    """
    for name in {**target, **source}:
        if name not in source or name not in target:
            where = "the former" if name in target else "the latter"
            raise VSRError(f"{failure}: only {where} has {prefix}{name}; {_ADVICE}")
        if source[name].shape != target[name].shape:
            shapes = " and ".join(str(tuple(state[name].shape)) for state in (target, source))
            raise VSRError(f"{failure}: {prefix}{name} has the shapes {shapes}; {_ADVICE}")
    with torch.no_grad():
        for name, value in target.items():
            value.copy_(source[name])

"""Groups of parameters with their own learning rates and frozen steps."""

from __future__ import annotations

from torch import nn

from pipelines.params import Training
from pipelines.support.console.notes import Note
from pipelines.support.errors import VSRError, unknown
from pipelines.training.optimisation.optimisers import Group


def groups(network: nn.Module, training: Training) -> list[Group]:
    """Sort a network's parameters into the recipe's groups (`pipelines.params.Training.groups`).

    A parameter belongs to the group with the longest matching prefix, or else to a default group.
    Parameters that the network created without `requires_grad` are in no group.

    Raises:
        VSRError: a prefix without `*` matches no parameter, a prefix occurs twice, or all
            parameters are frozen at the first step.
    """
    prefixes = [group.prefix for group in training.groups]
    for prefix in prefixes:
        if prefixes.count(prefix) > 1:
            raise VSRError(f"`groups` has the prefix {prefix!r} twice: remove one of them.")
    members: dict[str | None, list[nn.Parameter]] = {prefix: [] for prefix in (None, *prefixes)}
    parameters = _named_parameters(network)
    trainable = {name: value for name, value in parameters.items() if value.requires_grad}
    if not trainable:
        raise VSRError("the network has no parameters to train: make it a baseline.")
    for group in training.groups:
        # A part that the constructor has frozen may be frozen again.
        names = trainable if group.rate else parameters
        if "*" not in group.prefix and not any(map(group.matches, names)):
            raise unknown("prefix of parameters", group.prefix, set(map(_top_level, names)))
    for name, parameter in trainable.items():
        matching = [group.prefix for group in training.groups if group.matches(name)]
        members[max(matching, key=len, default=None)].append(parameter)
    parameter_groups = [Group(members[None])]
    for group in training.groups:
        # A group with a learning rate of 0 stays frozen throughout, which saves the time and memory
        # of its gradients.
        parameter_groups.append(
            Group(
                members[group.prefix],
                group.rate,
                group.frozen if group.rate else training.iterations,
            )
        )
    parameter_groups = [group for group in parameter_groups if group.parameters]
    frozen = min(group.frozen for group in parameter_groups)
    if frozen:
        raise VSRError(
            f"all parameters are frozen for the first {frozen} steps: set `frozen` to 0 in one of "
            "the `groups`."
        )
    return parameter_groups


def unmatched(network: nn.Module, training: Training) -> list[Note]:
    """Return a note for each prefix with `*` that matches no parameter.

    That is no error, because BasicSR applies the same patterns to all networks.
    """
    names = _named_parameters(network)
    return [
        Note(f"no parameter matches the group {group.prefix!r}")
        for group in training.groups
        if not any(map(group.matches, names))
    ]


def _named_parameters(network: nn.Module) -> dict[str, nn.Parameter]:
    """The parameters by name. A user's class has its own names, without those of its adapter."""
    module = network.get_submodule("network" if getattr(network, "wraps_foreign", False) else "")
    return dict(module.named_parameters())


def _top_level(name: str) -> str:
    """Return the prefix of a parameter name's top-level module, including the dot."""
    module, dot, _ = name.partition(".")
    return module + dot

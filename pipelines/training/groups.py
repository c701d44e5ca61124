"""Groups of parameters with their own learning rates and frozen steps."""

from __future__ import annotations

from torch import nn

from pipelines.params import Training
from pipelines.support.errors import VSRError, unknown
from pipelines.training.learners import Group


def groups(network: nn.Module, training: Training) -> list[Group]:
    """The parameters of a network in the groups of its recipe (`pipelines.params.Training.groups`). A parameter belongs to the group with the
    longest matching prefix, or to a default group. Those that the network itself created without a gradient are in none.

    Raises:
        VSRError: a prefix matches no parameter or occurs twice, or all parameters are frozen at the first step.
    """
    members: dict[str | None, list[nn.Parameter]] = {
        None: [],
        **{group.prefix: [] for group in training.groups},
    }
    if len(members) <= len(training.groups):
        prefixes = [group.prefix for group in training.groups]
        twice = next(prefix for prefix in prefixes if prefixes.count(prefix) > 1)
        raise VSRError(f"`groups` has the prefix {twice!r} twice: remove one of them.")
    learning = {
        name: parameter for name, parameter in network.named_parameters() if parameter.requires_grad
    }
    for group in training.groups:
        if not any(name.startswith(group.prefix) for name in learning):
            raise unknown(
                "prefix of parameters", group.prefix, {_top_level(name) for name in learning}
            )
    for name, parameter in learning.items():
        matching = [group.prefix for group in training.groups if name.startswith(group.prefix)]
        members[max(matching, key=len, default=None)].append(parameter)
    found = [Group(members[None])]
    for group in training.groups:
        # A group with a rate of 0 is frozen for good, which saves the time and memory of its gradients.
        found.append(
            Group(
                members[group.prefix],
                group.rate,
                group.frozen if group.rate else training.iterations,
            )
        )
    found = [group for group in found if group.parameters]
    frozen = min(group.frozen for group in found)
    if frozen:
        raise VSRError(
            f"all parameters are frozen for the first {frozen} steps: set `frozen` to 0 in one of the `groups`."
        )
    return found


def _top_level(name: str) -> str:
    """The prefix of all parameters in the same top-level module."""
    module, dot, _ = name.partition(".")
    return module + dot

"""The cores and GPUs that the environment gives a stage."""

from __future__ import annotations

import os

from pipelines.support.cpu import usable_cores
from pipelines.support.errors import VSRError

JOINABLE = "RAY_ENABLE_WINDOWS_OR_OSX_CLUSTER"
"""Ray's variable for whether other machines can reach a cluster. Despite its name, it applies on Linux too."""

OWN_CLUSTER = "VSR_OWN_CLUSTER"
"""The variable with the address of the local cluster that `vsr repro` has started for its stages."""


def cores() -> int:
    """Cores of a local cluster: `VSR_WORKERS`, else all that this process may use.

    Raises:
        VSRError: `VSR_WORKERS` is not a positive whole number.
    """
    return _number("VSR_WORKERS", 1, " of cores, at least 1") or usable_cores()


def parallel_stages() -> int:
    """Stages that share the cluster: `VSR_PARALLEL_STAGES`, which `vsr repro` sets, else 1. Raises as `positive_integer`."""
    return positive_integer("VSR_PARALLEL_STAGES") or 1


def positive_integer(variable: str) -> int | None:
    """The value of an environment variable, None if it is not set.

    Raises:
        VSRError: it is not a positive whole number.
    """
    return _number(variable, 1, ", at least 1")


def wanted_gpus() -> int | None:
    """`VSR_GPUS`: the number of GPUs that a stage with a network wants, 0 for the CPU. None if it takes those that the cluster has.

    Raises:
        VSRError: it is not a whole number.
    """
    return whole_number("VSR_GPUS", "GPUs, or to 0 for the CPU")


def whole_number(variable: str, of: str) -> int | None:
    """The value of an environment variable that counts `of`, None if it is not set.

    Raises:
        VSRError: it is not a whole number.
    """
    return _number(variable, 0, f" of {of}")


def _number(variable: str, least: int, hint: str) -> int | None:
    value = os.environ.get(variable)
    if value and not (value.isdecimal() and int(value) >= least):
        raise VSRError(f"{variable} is {value!r}: set it to a whole number{hint}.")
    return int(value) if value else None

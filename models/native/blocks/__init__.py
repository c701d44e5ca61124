"""Fused versions of the blocks of single networks, which `use_native` swaps in.

Each module is named after the file with the plain blocks, and maps them to subclasses in `FUSED`.
It is imported by name, so only that file's networks depend on it (see `code_deps.of_network`).
"""

from __future__ import annotations

from functools import cache
from importlib import import_module
from importlib.util import find_spec

from torch import nn


def fused_version(block: type[nn.Module]) -> type[nn.Module] | None:
    """Return the subclass that computes a block in fewer passes over memory, if there is one."""
    return _versions(f"{__name__}.{block.__module__.rpartition('.')[2]}").get(block)


@cache
def _versions(module: str) -> dict[type[nn.Module], type[nn.Module]]:
    return import_module(module).FUSED if find_spec(module) else {}

"""The error for a checkpoint of an unexpected or unknown network."""

from __future__ import annotations

import functools
import importlib.util
from collections.abc import Mapping
from pathlib import Path

import torch
from torch import Tensor

from models.common import foreign
from models.common.loading.differences import describe_difference, first_tensors
from models.common.loading.recognition import FALLBACK, family_of
from models.common.registry import (
    create,
    names,
    network_class,
)


def is_ours(name: str) -> bool:
    return name in names() and foreign.is_ours(network_class(name))


def mismatch_message(
    path: Path, state: Mapping[str, Tensor], found: str | None, expect: str | None
) -> str:
    """Return the error message for a checkpoint of an unexpected or unknown network."""
    like = found or family_of(state)
    nearest = _nearest(state, like)
    reference = expect or next(iter(nearest), None)
    if expect and not is_ours(expect):
        network = create(expect)
        difference = describe_difference(network.state_dict(), network.build(state))
    else:
        difference = describe_difference(_shapes(reference), state) if reference else ""
    difference = difference or f"holds {len(state)} tensors, {first_tensors(state)}"
    likeness = (
        f"looks like a checkpoint of {like}"
        if like
        else "looks like a checkpoint of no known network"
    )
    wanted = f", not of {expect}" if expect else ""
    compared = "" if expect or not reference else f"; compared with {reference},"
    mend = (
        f"give a checkpoint of {expect or ' or '.join(nearest) or 'a network of docs/methods.md'}."
    )
    if not expect:
        mend = f"{mend[:-1]}, or add its network to the folder networks/."
    if expect in (None, FALLBACK) and importlib.util.find_spec("spandrel") is None:
        mend = (
            f"{mend[:-1]}, or `pip install spandrel` to have networks of single images recognised."
        )
    return f"{path} {likeness}{wanted}{compared or ':'} it {difference}; {mend}"


@functools.cache
def _shapes(name: str) -> dict[str, Tensor]:
    """Return a network's parameters and buffers by name, as meta tensors.

    The result is empty if the network needs an optional package that is missing.
    """
    try:
        with torch.device("meta"):
            return create(name).state_dict()
    except ValueError:
        return {}


def _nearest(state: Mapping[str, Tensor], family: str | None) -> list[str]:
    """Sort the networks of a family by how few parameter names differ from a checkpoint's."""
    members = [name for name in names() if family and name.startswith(f"{family}_")]
    if family in names():
        members = [family]
    return sorted(map(str, members), key=lambda name: len(_shapes(name).keys() ^ state.keys()))

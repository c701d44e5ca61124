"""Describes how the parameters in a file differ from those of a network."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from torch import Tensor

from models.common.foreign import attributes


def describe_difference(wanted: Mapping[str, Tensor], found: Mapping[str, Tensor]) -> str:
    """Describe missing and unexpected parameters, or the first wrong shape; empty if all match."""
    missing = [key for key in wanted if key not in found]
    unexpected = [key for key in found if key not in wanted and key != attributes.KEY]
    parts = [f"lacks {summarise(missing)}"] * bool(missing) + [
        f"has unexpected {summarise(unexpected)}"
    ] * bool(unexpected)
    if parts:
        return " and ".join(parts)
    for key, value in wanted.items():
        if value.shape != found[key].shape:
            return f"has {key!r} of shape {tuple(found[key].shape)} instead of {tuple(value.shape)}"
    return ""


def first_tensors(state: Mapping[str, Tensor]) -> str:
    """Describe the first tensors of a file with their shapes."""
    return ", ".join(f"{key!r} {tuple(state[key].shape)}" for key in list(state)[:3]) + " …" * (
        len(state) > 3
    )


def summarise(keys: Iterable[str]) -> str:
    keys = list(keys)
    more = f" and {len(keys) - 1} more" if len(keys) > 1 else ""
    return f"{keys[0]!r}{more}" if keys else "no tensors"

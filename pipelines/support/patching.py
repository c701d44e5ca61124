"""Replaces attributes of objects, or items of mappings, for the duration of a block."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, MutableMapping
from contextlib import contextmanager
from typing import Any


@contextmanager
def replaced(owner: object, name: str, value: object) -> Iterator[None]:
    """Set an existing attribute during the block.

    Raises:
        AttributeError: there is no such attribute, as when a library has renamed it.
    """
    before = getattr(owner, name)
    setattr(owner, name, value)
    try:
        yield
    finally:
        setattr(owner, name, before)


@contextmanager
def with_items(mapping: MutableMapping[str, Any], items: Mapping[str, Any]) -> Iterator[None]:
    """Set items of a mapping, such as `os.environ`, during the block."""
    before = {key: mapping[key] for key in items if key in mapping}
    mapping.update(items)
    try:
        yield
    finally:
        for key in items:
            mapping.pop(key, None)
        mapping.update(before)

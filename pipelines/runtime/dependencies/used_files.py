"""Collects which of the user's files a stage depends on, so that they can be copied."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field
from pathlib import Path


@dataclass
class UsedFiles:
    """The files behind a fingerprint.

    Attributes:
        sources: the Python files.
        named: the data files that the code or its options name.
        observed: the files and folders that the code was seen to read.
        users: the names under which the record of `own_code/observed.py` has that code.
    """

    sources: set[Path] = field(default_factory=set)
    named: set[Path] = field(default_factory=set)
    observed: set[Path] = field(default_factory=set)
    users: set[str] = field(default_factory=set)


_collected: ContextVar[UsedFiles | None] = ContextVar("used_files", default=None)


@contextmanager
def collecting() -> Iterator[UsedFiles]:
    """Yield the files of the fingerprints that are computed in the block."""
    used = UsedFiles()
    token = _collected.set(used)
    try:
        yield used
    finally:
        _collected.reset(token)


def current() -> UsedFiles:
    """The lists to add files to. Outside `collecting`, nothing reads them."""
    return _collected.get() or UsedFiles()

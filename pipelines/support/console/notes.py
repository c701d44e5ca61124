"""Notes for the terminal, model cards and the report."""

from __future__ import annotations

import logging
from collections.abc import Iterable, Sequence
from typing import Literal, Self

from humanize import natural_list

log = logging.getLogger(__name__)

Level = Literal["info", "warning"]

_NAMED = 20
"""The maximum number of clips that a message lists by name."""


class Note(str):
    """A sentence without its full stop, and its `level`. Model cards store it as plain text."""

    level: Level

    def __new__(cls, text: str, level: Level = "info") -> Self:
        note = super().__new__(cls, text)
        note.level = level
        return note


def show(notes: Iterable[Note]) -> None:
    """Print notes; warnings are marked as such, and go to standard error."""
    for note in notes:
        if note.level == "warning":
            log.warning(f"warning: {note}.")
        else:
            print(f"{note}.", flush=True)


def listed(faults: dict[str, str]) -> str:
    """Format clips and their faults for a message: "clip 'a' has …; clip 'b' is …"."""
    named = "; ".join(f"clip {name!r} {fault}" for name, fault in list(faults.items())[:_NAMED])
    return named + (f"; and {len(faults) - _NAMED} more" if len(faults) > _NAMED else "")


def briefly(names: Sequence[str]) -> str:
    """Join names as "a, b and c". More than four are shortened to "a, b, c and N more"."""
    return natural_list([*names] if len(names) <= 4 else [*names[:3], f"{len(names) - 3} more"])


def counted(number: int, noun: str) -> str:
    """A number with its noun, whose plural ends in s: "1 crop", "1,200 steps"."""
    return f"{number:,} {noun}" if number == 1 else f"{number:,} {noun}s"

"""Decides whether an unknown name is a typo of a known one, for "did you mean" in messages."""

from __future__ import annotations

import difflib
from collections.abc import Iterable

SHORTEST = 3
"""Shorter names differ from almost any other by one letter, as `l2` does from `l1`."""
SHORT = 5
"""Up to this length, another first letter makes another word, such as `nadam` beside `adam`."""
LONG = 8
"""From this length on, a name may have two slips instead of one."""
SHORTEST_BEGINNING = 4
"""The length from which the beginning of a name stands for it, as `iter` for `iterations`."""


def likely_meant(name: str, known: Iterable[str]) -> str | None:
    """Return the known name of which `name` is probably a typo, or None if there is none.

    A typo is another case, one slip (two in a long name), or a name that was cut short. A slip is a
    letter that is missing, added, replaced, or swapped with its neighbour. Names that only share
    some letters, such as `eps` and `betas`, are no typos of each other.
    """
    typed = name.lower()
    names = {other.lower(): other for other in sorted(known)}
    slips = 2 if len(typed) >= LONG else 1
    candidates = [other for other in names if _may_be_meant(typed, other, slips)]
    # Each slip takes at most one letter from those that the two names share.
    cutoff = (len(typed) - slips) / len(typed) if candidates else 1
    # Of equally close names the last comes first, so a number that is too high gets the highest.
    typos = difflib.get_close_matches(typed, candidates, n=5, cutoff=cutoff)
    swapped = [other for other in typos if sorted(other) == sorted(typed)]
    if typos:
        return names[(swapped or typos)[0]]
    completions = [names[other] for other in names if other.startswith(typed)]
    if len(typed) >= SHORTEST_BEGINNING and len(completions) == 1:
        return completions[0]
    return None


def _may_be_meant(typed: str, known: str, slips: int) -> bool:
    """Rule out what difflib finds close although it is another word, such as `adamax` for `adam`."""
    if len(typed) < SHORTEST or (len(typed) <= SHORT and typed[0] != known[:1]):
        return bool(typed) and sorted(typed) == sorted(known)
    return abs(len(typed) - len(known)) <= slips

"""Decides whether an unknown name is a typo of a known one, for "did you mean" in messages."""

from __future__ import annotations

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
    # Of equally close names the last wins, so a number that is too high gets the highest.
    names = sorted(known, reverse=True)
    typos = [other for other in names if _is_typo(typed, other.lower())]
    if typos:

        def distance(other: str) -> tuple[int, bool]:
            # With equally many slips, swapped letters are likelier than different ones.
            return _slips(typed, other.lower()), sorted(typed) != sorted(other.lower())

        return min(typos, key=distance)
    completions = [other for other in names if other.lower().startswith(typed)]
    if len(typed) >= SHORTEST_BEGINNING and len(completions) == 1:
        return completions[0]
    return None


def _is_typo(typed: str, known: str) -> bool:
    """Whether two names in lower case differ by no more slips than their length allows."""
    if typed == known:
        return True
    if len(typed) < SHORTEST:
        return False
    if len(typed) <= SHORT and typed[0] != known[:1] and sorted(typed) != sorted(known):
        return False
    allowed = 2 if len(typed) >= LONG else 1
    return abs(len(typed) - len(known)) <= allowed and _slips(typed, known) <= allowed


def _slips(one: str, other: str) -> int:
    """The fewest slips that turn one text into the other: their optimal string alignment distance."""
    # table[i][j] is the distance between one[:i] and other[:j].
    table = [list(range(len(other) + 1))]
    for i in range(1, len(one) + 1):
        row = [i]
        for j in range(1, len(other) + 1):
            replaced = table[i - 1][j - 1] + (one[i - 1] != other[j - 1])
            fewest = min(replaced, table[i - 1][j] + 1, row[j - 1] + 1)
            if i > 1 and j > 1 and one[i - 2 : i] == other[j - 2 : j][::-1]:
                fewest = min(fewest, table[i - 2][j - 2] + 1)
            row.append(fewest)
        table.append(row)
    return table[-1][-1]

"""The exception for errors that users can fix."""

from __future__ import annotations

import difflib
import re
from collections.abc import Iterable


class VSRError(Exception):
    """An error that the user can fix: one sentence that says what is wrong, where, and what to do.

    Commands and stages print it without a traceback and exit with status 1.
    """


MAX_LISTED, MAX_BESIDE_NEAR = 60, 12
"""Number of valid names that a message lists in full, if none is similar and if one is; of more, it lists only the closest."""


def unknown(kind: str, name: str, known: Iterable[str]) -> VSRError:
    """The error for a misspelt name, with the closest valid one and a list of the others."""
    names = sorted(known)
    near = difflib.get_close_matches(name, names, n=5, cutoff=0.5)
    near.sort(
        key=lambda other: sorted(other) != sorted(name)
    )  # first those with the same letters in another order
    hint = f"did you mean {near[0]!r}?" if near else "no known name is similar."
    listed = (
        names
        if len(names) <= (MAX_BESIDE_NEAR if near else MAX_LISTED)
        else [*(near or names[:5]), f"and {len(names) - len(near or names[:5])} others"]
    )
    return VSRError(f"unknown {kind} {name!r}: {hint} Known: {', '.join(listed) or 'none'}.")


def check_version(what: str, where: object, found: object, known: int) -> None:
    """Check that a stored file is not of a newer format than this release reads.

    Args:
        what: the kind of file, e.g. `clip store`.
        where: its path.
        found: the version that it states; None if it states none, as the files of the first releases.
        known: the newest version that the caller reads.

    Raises:
        VSRError: it is newer.
    """
    if found is not None and found not in range(1, known + 1):
        raise VSRError(
            f"the {what} {where} has format version {found!r}, and this vsr reads up to version {known}: upgrade vsr."
        )


def mistake(error: Exception, traceback: str) -> str:
    """An error in the code in one line, with the last line of its traceback outside of installed packages, if there is one:
    `IndexError: tuple index out of range (models/x.py, line 7)`."""
    said = f"{type(error).__name__}: {' '.join(str(error).split())}"
    lines = [
        line
        for line in re.findall(r'File "([^"]+)", line (\d+)', traceback)
        if "site-packages" not in line[0]
    ]
    if not lines:
        return said
    file, number = lines[-1]
    within = re.search(r"/((?:models|pipelines|stages)/.+)", file)
    return f"{said} ({within[1] if within else file}, line {number})"

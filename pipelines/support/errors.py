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
"""The maximum number of valid names that a message lists, without and with a close match.

A longer list is cut to five names, the closest if there are any.
"""


def unknown(kind: str, name: str, known: Iterable[str]) -> VSRError:
    """Build the error for a misspelt name, suggesting the closest valid one and listing others."""
    names = sorted(known)
    by_lower_case = {other.lower(): other for other in names}
    matches = difflib.get_close_matches(name.lower(), by_lower_case, n=5, cutoff=0.5)
    near = [by_lower_case[match] for match in matches]
    near.sort(key=lambda other: sorted(other) != sorted(name))  # transposed letters first
    hint = f"did you mean {near[0]!r}?" if near else "no known name is similar."
    listed = (
        names
        if len(names) <= (MAX_BESIDE_NEAR if near else MAX_LISTED)
        else [*(near or names[:5]), f"and {len(names) - len(near or names[:5])} others"]
    )
    return VSRError(f"unknown {kind} {name!r}: {hint} Known: {', '.join(listed) or 'none'}.")


def check_version(what: str, where: object, found: object, known: int) -> None:
    """Check that this release can read the format version of a stored file.

    Args:
        what: the kind of file, e.g. `clip store`.
        where: the path of the file.
        found: the version that the file states; None if it states none, as in the first releases.
        known: the newest version that the caller reads.

    Raises:
        VSRError: the version is newer than `known`, or invalid.
    """
    if found is not None and found not in range(1, known + 1):
        raise VSRError(
            f"the {what} {where} has format version {found!r}, and this vsr reads up to version "
            f"{known}: upgrade vsr."
        )


def mistake(error: Exception, traceback: str) -> str:
    """Summarise an unexpected exception in one line, with the place where it was raised.

    The place is the last frame of `traceback` outside site-packages, if there is one: `IndexError:
    tuple index out of range (models/x.py, line 7)`.
    """
    message = f"{type(error).__name__}: {' '.join(str(error).split())}"
    lines = [
        line
        for line in re.findall(r'File "([^"]+)", line (\d+)', traceback)
        if "site-packages" not in line[0]
    ]
    if not lines:
        return message
    file, number = lines[-1]
    relative = re.search(r"/((?:models|pipelines|stages)/.+)", file)
    return f"{message} ({relative[1] if relative else file}, line {number})"

"""The exception for errors that users can fix."""

from __future__ import annotations

import difflib
import re
from collections.abc import Iterable

from pipelines.support.console.spelling import likely_meant


class VSRError(Exception):
    """An error that the user can fix: one sentence that says what is wrong, where, and what to do.

    Commands and stages print it without a traceback and exit with status 1.
    """


class Diverged(VSRError):
    """A training has stopped because its loss or gradient is not finite."""


MAX_LISTED = 60
"""The most valid names that a message lists. A longer list is cut to the five closest."""
MAX_BESIDE_NEAR = 12
"""The same, for a message that also suggests a name."""


def unknown(kind: str, name: str, known: Iterable[str]) -> VSRError:
    """Build the error for an unknown name. It lists valid names, and corrects a likely typo.

    Args:
        kind: what the name stands for, e.g. `metric`.
        name: the name as the user wrote it.
        known: all valid names.
    """
    names = sorted(known)
    meant = likely_meant(name, names)
    hint = f"did you mean {meant!r}?" if meant else "choose another."
    if len(names) > (MAX_BESIDE_NEAR if meant else MAX_LISTED):
        closest = difflib.get_close_matches(name, names, n=5, cutoff=0)
        names = [*closest, f"and {len(names) - len(closest)} others"]
    return VSRError(f"unknown {kind} {name!r}: {hint} Known: {', '.join(names) or 'none'}.")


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

"""All patches of private parts of DVC and Ray. `is_known` guards them against other versions.

Three correct behaviour: `dvc_experiments` makes `--set-param` and sweeps work, and `loopback`
and `rendezvous` keep local ports on 127.0.0.1, on any version. The others save time and change no
result; `VSR_SHORTCUTS=0` switches them off.
benchmarks/README.md has the work that each avoids, and the time that it saves.
"""

from __future__ import annotations

import logging
from functools import cache
from importlib import metadata

from pipelines.support import settings

log = logging.getLogger(__name__)

VARIABLE = settings.SHORTCUTS.name

KNOWN = {"dvc": "3.67.1", "ray": "2.60.0"}
"""The versions that the patches were tested with."""


def enabled(library: str) -> bool:
    """Whether to patch `dvc` or `ray`.

    Raises:
        VSRError: `VSR_SHORTCUTS` is neither 0 nor 1.
    """
    return settings.SHORTCUTS.get() and is_known(library)


def is_known(library: str) -> bool:
    """Whether `dvc` or `ray` has the version in `KNOWN`. If not, a note is printed once."""
    return _is_known(library, KNOWN[library])


@cache  # so that a process prints the note once
def _is_known(library: str, known: str) -> bool:
    installed = metadata.version(library)
    if installed != known:
        log.warning(
            f"note: the shortcuts for {library} {known} are off, as {installed} is installed: "
            "stages start more slowly."
        )
    return installed == known

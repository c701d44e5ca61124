"""Tells Linux and macOS from Windows, where only the commands for footage and networks run."""

from __future__ import annotations

import os

from pipelines.support.errors import VSRError

POSIX = hasattr(os, "fork")
"""Whether the system has forks, process groups and inheritable locks, which stages need."""


def require_posix(what: str) -> None:
    """Check that the system can run `what`, such as "`vsr repro`".

    Raises:
        VSRError: this is Windows.
    """
    if not POSIX:
        raise VSRError(f"{what} needs Linux or macOS: on Windows, run it in WSL (`wsl --install`).")

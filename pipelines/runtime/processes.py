"""Look at, or signal, the processes that another one started."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress

import psutil


def descendants[T](
    call: Callable[[psutil.Process], T], pid: int | None = None
) -> dict[psutil.Process, T]:
    """The result of `call` for each descendant of the process `pid`, or of this one.

    A process can end between being listed and being asked. It is then left out.
    """
    results = {}
    with suppress(psutil.NoSuchProcess):
        for process in psutil.Process(pid).children(recursive=True):
            with suppress(psutil.NoSuchProcess):
                results[process] = call(process)
    return results

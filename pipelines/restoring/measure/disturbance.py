"""Detects whether other programs took CPU time that a measurement could have used."""

from __future__ import annotations

import os
import time

import psutil

_SHARE, _SECONDS = 0.3, 0.05
"""The CPU time allowed to other programs: a share of the wall time, but at least `_SECONDS`.

`_SECONDS` allows for the resolution of the system's counters.
"""


class Watch:
    """Tracks how much other programs use this process's cores, from its creation onwards.

    Args:
        threads: the number of cores that the measurement needs. Other programs may have the rest.
    """

    def __init__(self, threads: int) -> None:
        self._cores = (
            sorted(os.sched_getaffinity(0))
            if hasattr(os, "sched_getaffinity")
            else range(os.cpu_count() or 1)
        )
        self._spare = max(0, len(self._cores) - threads)
        self._began = time.monotonic()
        self._others = self._of_others()

    def disturbed(self) -> bool:
        """Return whether other programs or virtual machines used more than the spare cores."""
        wall = time.monotonic() - self._began
        return self._of_others() - self._others - self._spare * wall > max(_SHARE * wall, _SECONDS)

    def _of_others(self) -> float:
        """Return the CPU seconds that others have used on our cores, from an arbitrary origin."""
        times = [
            usage for core, usage in enumerate(psutil.cpu_times(percpu=True)) if core in self._cores
        ]
        return (
            sum(
                usage.user + usage.nice + usage.system + getattr(usage, "steal", 0.0)
                for usage in times
            )
            - time.process_time()
        )

"""Tells whether other programs took processor time that a measurement could have used."""

from __future__ import annotations

import os
import time

import psutil

_SHARE, _SECONDS = 0.3, 0.05
"""The processor time that others may take: as a share of the wall time, and at least the resolution of the system's counters."""


class Watch:
    """Watches the cores of this process from its creation on.

    Args:
        threads: the cores that the measurement needs. Other programs may have the rest.
    """

    def __init__(self, threads: int) -> None:
        self._cores = (
            sorted(os.sched_getaffinity(0))
            if hasattr(os, "sched_getaffinity")
            else range(os.cpu_count() or 1)
        )
        self._spare = max(0, len(self._cores) - threads)
        self._began, self._others = time.monotonic(), self._of_others()

    def disturbed(self) -> bool:
        """Whether other programs, or other virtual machines, have used more than the spare cores."""
        wall = time.monotonic() - self._began
        return self._of_others() - self._others - self._spare * wall > max(_SHARE * wall, _SECONDS)

    def _of_others(self) -> float:
        """Seconds that the cores have been busy with anything but this process, since an arbitrary time."""
        times = [
            each for core, each in enumerate(psutil.cpu_times(percpu=True)) if core in self._cores
        ]
        return (
            sum(each.user + each.nice + each.system + getattr(each, "steal", 0.0) for each in times)
            - time.process_time()
        )

"""Thread and memory settings for processes that run networks or process frames."""

from __future__ import annotations

import atexit
import contextlib
import ctypes
import gc
import os
import sys
from collections.abc import Iterator
from pathlib import Path

from pipelines.support.machine.system import POSIX

ENVIRONMENT = {"OMP_WAIT_POLICY": "PASSIVE", "GOMP_SPINCOUNT": "2000", "THP_MEM_ALLOC_ENABLE": "1"}
"""Environment variables to set before torch is imported.

The first two make torch's threads sleep while they wait for each other. By default they spin, so on
a busy machine the thread that they wait for gets no processor time, which can make the work ten
times slower. With these settings they spin for a few microseconds, enough for most small
operations, and then sleep.

The third requests 2 MB pages for large tensors. Allocating and clearing 4 kB pages can take longer
than computing the tensor.
"""

M_TRIM_THRESHOLD, M_MMAP_THRESHOLD = -1, -3
"""Parameters of glibc's `mallopt`."""


def prepare_process() -> None:
    """Apply `ENVIRONMENT` and `keep_freed_memory`. Call this before torch is imported.

    Variables that the user has set keep their values.
    """
    for name, value in ENVIRONMENT.items():
        os.environ.setdefault(name, value)
    keep_freed_memory()


def keep_freed_memory(most: int = 256 * 2**20) -> None:
    """Make glibc keep freed blocks of up to 32 MB for reuse, in this process and its forks.

    By default it may return them to the system at once, which then has to allocate and clear every
    page again for the next tensor. Does nothing with other C libraries.

    Args:
        most: the maximum number of free bytes to keep at the end of the heap.
    """
    mallopt = getattr(ctypes.CDLL(None), "mallopt", None) if POSIX else None
    if mallopt is not None:
        mallopt(M_MMAP_THRESHOLD, 32 * 2**20)
        mallopt(M_TRIM_THRESHOLD, most)


@contextlib.contextmanager
def importing_torch() -> Iterator[None]:
    """Pause garbage collection during a block of imports, which saves a fifth of their time.

    If torch was not imported before the block, all objects that exist at its end are exempted from
    later collections.
    """
    first = "torch" not in sys.modules
    gc.disable()
    try:
        yield
    finally:
        if first:
            freeze_objects()
        gc.enable()


def collect_rarely() -> None:
    """Make garbage collection rare, in a process that holds no frames and mostly imports or parses."""
    gc.set_threshold(100_000)


def freeze_objects() -> None:
    """Exempt all existing objects from garbage collection."""
    gc.freeze()
    if "triton" in sys.modules:  # it would report them as leaks at exit
        atexit.register(gc.unfreeze)


def free_memory() -> int:
    """The bytes of memory and swap that this process can still allocate, within its cgroup."""
    import psutil  # imported here to keep the start of `vsr` short

    free = int(psutil.virtual_memory().available + psutil.swap_memory().free)
    with contextlib.suppress(OSError, ValueError):  # there is no cgroup, or it has no limit
        group = Path("/sys/fs/cgroup")
        usage = dict(line.split() for line in (group / "memory.stat").read_text().splitlines())
        free = min(free, int((group / "memory.max").read_text()) - int(usage["anon"]))
    return free


def limit_memory() -> None:
    """Limit this process to the memory that is free now, so that larger allocations fail.

    Otherwise Linux would kill the process, which then could not report why. Has no effect on other
    systems.
    """
    status = Path("/proc/self/status")
    if not (POSIX and status.exists()):
        return
    import resource

    allocated = next(
        int(line.split()[1]) * 1024
        for line in status.read_text().splitlines()
        if line.startswith("VmData:")
    )
    _, hard = resource.getrlimit(resource.RLIMIT_DATA)
    limit = allocated + free_memory()
    resource.setrlimit(
        resource.RLIMIT_DATA, (limit if hard == resource.RLIM_INFINITY else min(limit, hard), hard)
    )


def usable_cores() -> int:
    """The number of logical cores that this process may use; on macOS, all of them."""
    return len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count() or 1


def all_threads() -> int:
    """PyTorch's default thread count: `OMP_NUM_THREADS`, else one per usable physical core."""
    import psutil  # imported here to keep the start of `vsr` short

    requested = os.environ.get("OMP_NUM_THREADS", "")
    usable = usable_cores()
    return (
        int(requested)
        if requested.isdigit()
        else min(psutil.cpu_count(logical=False) or usable, usable)
    )

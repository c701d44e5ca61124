"""Threads and memory of processes that run networks or change frames."""

from __future__ import annotations

import contextlib
import ctypes
import gc
import os
import resource
import sys
from collections.abc import Iterator
from pathlib import Path

ENVIRONMENT = {"OMP_WAIT_POLICY": "PASSIVE", "GOMP_SPINCOUNT": "2000", "THP_MEM_ALLOC_ENABLE": "1"}
"""Environment variables to set before torch is imported.

The first two make its threads sleep while they wait for each other. By default waiting threads spin. If other programs run too, the thread
that they wait for then gets no processor time, which can make the work ten times slower. With these settings threads spin for some
microseconds, which is enough for most small operations, and then sleep.

The third asks the system for pages of 2 MB for large tensors. To provide and clear pages of 4 kB can take longer than computing a tensor.
"""

M_TRIM_THRESHOLD, M_MMAP_THRESHOLD = -1, -3
"""Parameters of glibc's `mallopt`."""


def prepare_process() -> None:
    """Set `ENVIRONMENT`, unless the user chose other values, and keep freed memory; call this before torch is imported."""
    for name, value in ENVIRONMENT.items():
        os.environ.setdefault(name, value)
    keep_freed_memory()


def keep_freed_memory(most: int = 256 * 2**20) -> None:
    """Let this process and its forks reuse freed memory for the next tensors, in blocks of up to 32 MB.

    By default, glibc may return it to the system at once, which then has to provide and clear every page again. Other C libraries have no
    such setting.

    Args:
        most: bytes to keep at the end of the heap.
    """
    mallopt = getattr(ctypes.CDLL(None), "mallopt", None)
    if mallopt is not None:
        mallopt(M_MMAP_THRESHOLD, 32 * 2**20)
        mallopt(M_TRIM_THRESHOLD, most)


@contextlib.contextmanager
def importing_torch() -> Iterator[None]:
    """A block of imports that the garbage collector ignores for good, if they are the first of torch. That saves a fifth of their time."""
    first = "torch" not in sys.modules
    gc.disable()
    try:
        yield
    finally:
        if first:
            gc.freeze()
        gc.enable()


def free_memory() -> int:
    """Bytes of memory that this process can still get."""
    import psutil  # imported here to keep the start of `vsr` short

    free = int(psutil.virtual_memory().available + psutil.swap_memory().free)
    with contextlib.suppress(OSError, ValueError):  # there is no cgroup, or it has no limit
        group = Path("/sys/fs/cgroup")
        used = dict(line.split() for line in (group / "memory.stat").read_text().splitlines())
        free = min(free, int((group / "memory.max").read_text()) - int(used["anon"]))
    return free


def limit_memory() -> None:
    """Let allocations fail when the machine's memory runs out. Otherwise Linux kills the process, which then cannot say why.

    Has no effect on other systems.
    """
    status = Path("/proc/self/status")
    if not status.exists():
        return
    allocated = next(
        int(line.split()[1]) * 1024
        for line in status.read_text().splitlines()
        if line.startswith("VmData:")
    )
    _, hard = resource.getrlimit(resource.RLIMIT_DATA)
    most = allocated + free_memory()
    resource.setrlimit(
        resource.RLIMIT_DATA, (most if hard == resource.RLIM_INFINITY else min(most, hard), hard)
    )


def usable_cores() -> int:
    """The number of logical cores that this process may use; all of them on macOS, which cannot confine it."""
    return len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count() or 1


def all_threads() -> int:
    """The default of PyTorch: `OMP_NUM_THREADS`, else one thread per physical core that this process may use."""
    import psutil  # imported here to keep the start of `vsr` short

    chosen = os.environ.get("OMP_NUM_THREADS", "")
    usable = usable_cores()
    return (
        int(chosen) if chosen.isdigit() else min(psutil.cpu_count(logical=False) or usable, usable)
    )

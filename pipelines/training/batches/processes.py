"""Runs a user's augmentations and degradation steps in other processes than the training's.

Threads would not do. They share the global random generators, so samples would depend on their
timing. They also share the GIL, for which the thread that launches a GPU's kernels would wait.

The processes are forked, like those of PyTorch's `DataLoader`, so they start with the user's code
imported. They only compute. The training's process reads the clips, since only it can fetch them
from another node. For the same reason, it fetches the user's files for them (`Relay`).
"""

from __future__ import annotations

import ctypes
import multiprocessing
import os
import signal
import sys
import threading
import time
from collections.abc import Callable, Iterable
from concurrent.futures import ProcessPoolExecutor
from concurrent.futures.process import BrokenProcessPool
from multiprocessing.context import ForkContext, ForkProcess
from typing import Any

import numpy as np
import torch

from pipelines.support import settings
from pipelines.support.disk import files
from pipelines.support.disk.relay import Relay
from pipelines.support.errors import VSRError
from pipelines.support.machine.stacks import position_of
from pipelines.training.batches.batch import Batch

Finish = Callable[..., tuple[Batch, Any]]
"""Is called with a crop and further arguments, and returns the sample and any picklable value."""
Job = tuple[Any, ...]
"""The arguments of a `Finish`."""

_Arrays = dict[str, np.ndarray]

_SLOW_SECONDS = 1.0
"""After this time with one sample, a process tells the training's process where it stands."""
_POSITION_BYTES = 500


def is_debugging() -> bool:
    """Whether this is `vsr debug`, where all code must run in the thread that has the terminal."""
    return settings.DEBUG.get() and settings.IN_PROCESS.get()


class SampleProcesses:
    """Processes that turn crops into samples, one process for each of the training's cores.

    They start with the first job, or when a `with` block begins. They stop when it ends.

    Args:
        finish: the function that they run. It augments or degrades one crop, see `Finish`.
    """

    def __init__(self, finish: Finish) -> None:
        self.finish = finish
        self._count = torch.get_num_threads()
        self._pool: ProcessPoolExecutor | None = None
        self._starting = threading.Lock()
        self._position: ctypes.Array[ctypes.c_char] | None = None

    @property
    def slow_position(self) -> str:
        """The line of code at which a process stands that is slow with its sample; else empty."""
        return self._position.value.decode(errors="replace") if self._position else ""

    def __enter__(self) -> SampleProcesses:
        if not is_debugging():
            self._started()
        return self

    def __exit__(self, *error: object) -> None:
        if self._pool is not None:
            self._pool.shutdown(cancel_futures=True)
            self._pool = None

    def map(self, jobs: Iterable[Job]) -> list[tuple[Batch, Any]]:
        """Call `finish` for each job in the processes, and return the results in order.

        A job is the tuple of arguments for one call, the crop first. Any thread may call this.

        Raises:
            VSRError: `finish` raised it, or a process has died.
        """
        if is_debugging():
            return [self.finish(*job) for job in jobs]
        pool = self._started()
        try:
            futures = [pool.submit(_run, _to_arrays(crop), *rest) for crop, *rest in jobs]
            results = [future.result() for future in futures]
        except BrokenProcessPool as error:
            raise VSRError(
                "a process that runs your augmentations or degradation steps has died, perhaps for "
                "lack of memory: run the stage with `vsr debug` to see why."
            ) from error
        return [(_to_tensors(sample), extra) for sample, extra in results]

    def _started(self) -> ProcessPoolExecutor:
        with self._starting:
            if self._pool is None:
                fork = _Context()
                remote = files.remote()
                relay = Relay(remote) if remote else None
                self._position = fork.RawArray(ctypes.c_char, _POSITION_BYTES)
                inherited = self.finish, relay, self._position
                self._pool = ProcessPoolExecutor(self._count, fork, _begin, inherited)
                self._pool.submit(int).result()  # the first job forks all processes
                if relay:
                    relay.serve()
            return self._pool


class _Process(ForkProcess):
    """A forked process that ends without running the exit handlers of its parent.

    They take locks, and would wait for ever for one that another thread held during the fork.
    """

    def run(self) -> None:
        super().run()
        for stream in sys.stdout, sys.stderr:
            stream.flush()
        os._exit(0)


class _Context(ForkContext):
    """Makes a pool start its processes as `_Process`."""

    Process = _Process


_finish_here: Finish
"""In one of the processes, the function that it runs."""
_job_began: float | None = None
"""In one of the processes, when it began its current job; None between jobs."""


def _begin(finish: Finish, relay: Relay | None, position: ctypes.Array[ctypes.c_char]) -> None:
    """Set up a newly forked process to run `finish`, and to end with the training's process."""
    global _finish_here
    _finish_here = finish
    if relay:
        files.use_remote(relay)
    torch.set_num_threads(1)  # OpenMP's threads do not survive a fork
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # Ctrl-C is for the training, which stops us
    signal.signal(signal.SIGTERM, signal.SIG_DFL)  # instead of the handler of a Ray worker
    threading.Thread(target=_exit_with_parent, daemon=True).start()
    watched = threading.get_ident(), position
    threading.Thread(target=_tell_position, args=watched, daemon=True).start()


def _tell_position(thread: int, position: ctypes.Array[ctypes.c_char]) -> None:
    """Keep writing to the shared `position` where `thread` stands, as long as its job is slow."""
    was_slow = False
    while True:
        time.sleep(_SLOW_SECONDS)
        began = _job_began
        is_slow = began is not None and time.monotonic() - began >= _SLOW_SECONDS
        if is_slow:
            position.value = position_of(thread).encode(errors="replace")[: _POSITION_BYTES - 1]
        elif was_slow:
            position.value = b""
        was_slow = is_slow


def _exit_with_parent() -> None:
    """End this process when the training's process has ended, even if that was killed."""
    parent = multiprocessing.parent_process()
    assert parent is not None
    parent.join()
    os._exit(1)


def _run(crop: _Arrays, *arguments: Any) -> tuple[_Arrays, Any]:
    global _job_began
    _job_began = time.monotonic()
    try:
        sample, extra = _finish_here(_to_tensors(crop), *arguments)
    finally:
        _job_began = None
    return _to_arrays(sample), extra


def _to_arrays(sample: Batch) -> _Arrays:
    """Convert a sample's tensors to NumPy arrays, to send them to another process.

    Tensors would travel through /dev/shm, which is too small in many containers.
    """
    return {name: tensor.numpy() for name, tensor in sample.items()}


def _to_tensors(sample: _Arrays) -> Batch:
    return {name: torch.from_numpy(array) for name, array in sample.items()}

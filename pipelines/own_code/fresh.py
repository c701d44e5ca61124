"""Calls functions in fresh processes, which have never imported any of a user's code.

A new interpreter needs seconds to import PyTorch. So one is started once, and forks for each call.
It has its own order of sets, and has not started CUDA.
"""

from __future__ import annotations

import atexit
import importlib
import multiprocessing
import os
import pickle
import subprocess
import sys
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from functools import partial
from multiprocessing.connection import Connection
from typing import Any

from pipelines.support.disk import files
from pipelines.support.disk.relay import Relay
from pipelines.support.machine.cpu import importing_torch

_is_wanted = ContextVar("compares_with_a_fresh_process", default=False)
_is_postponed = ContextVar("leaves_the_comparison_to_a_later_check", default=False)


def postpone() -> None:
    """Make `comparing` do nothing from now on, because a later check will compare the same code."""
    _is_postponed.set(True)


@contextmanager
def comparing() -> Iterator[None]:
    """Also compare with a fresh process all code that is first used in the block, as `check` does."""
    if _is_postponed.get():
        yield
        return
    _interpreter()  # it imports PyTorch while the code is loaded here
    token = _is_wanted.set(True)
    try:
        yield
    finally:
        _is_wanted.reset(token)


def is_wanted() -> bool:
    """Whether this is inside `comparing`."""
    return _is_wanted.get()


def submit(function: partial[Any]) -> Future[Any]:
    """Begin to call a picklable function in a fresh process, in this folder and environment.

    The function must be one of this project, which may then load a user's code. The future's result
    is None if it fails there.
    """
    request = pickle.dumps((os.getcwd(), dict(os.environ), sys.path, pickle.dumps(function)))
    return _interpreter().submit(function.func.__module__, request)


class _Interpreter:
    """The process that runs `_serve`. It ends when this one does."""

    def __init__(self, remote: files.Remote | None) -> None:
        self._connection, far_end = multiprocessing.Pipe()
        relay = Relay(remote) if remote else None
        descriptors = [far_end.fileno(), *([relay.descriptor] if relay else [])]
        process = subprocess.Popen(
            [sys.executable, "-P", "-m", __name__, *map(str, descriptors)],
            env=os.environ | {"PYTHONPATH": os.pathsep.join(sys.path), "OMP_NUM_THREADS": "1"},
            pass_fds=descriptors,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
        )
        far_end.close()
        if relay:
            relay.serve()
        atexit.register(process.wait)
        atexit.register(process.kill)
        self._turns = ThreadPoolExecutor(1, "fresh")

    def submit(self, module: str, request: bytes) -> Future[Any]:
        return self._turns.submit(self._ask, module, request)

    def _ask(self, module: str, request: bytes) -> Any:
        with suppress(EOFError, ConnectionError):
            self._connection.send((module, request))
            return pickle.loads(self._connection.recv_bytes())
        return None


_interpreters: dict[tuple[int, int], _Interpreter] = {}


def _interpreter() -> _Interpreter:
    """Return the interpreter of this process and its access to files. A fork needs its own."""
    key = os.getpid(), id(files.remote())
    if key not in _interpreters:
        _interpreters[key] = _Interpreter(files.remote())
    return _interpreters[key]


def _serve(descriptor: int, relay_descriptor: int | None = None) -> None:
    with importing_torch():
        from pipelines.own_code import forked, loading

    if relay_descriptor is not None:
        files.use_remote(Relay.from_descriptor(relay_descriptor))
    connection = Connection(descriptor)
    while True:
        module, request = connection.recv()
        importlib.import_module(module)  # once, instead of in every fork
        try:
            result = forked.call_once(partial(_call, request))
        except forked.ProcessFailed, loading.OwnCodeError:
            result = None
        connection.send_bytes(pickle.dumps(result))


def _call(request: bytes) -> Any:
    folder, environment, sys.path, function = pickle.loads(request)
    os.chdir(folder)
    os.environ.clear()
    os.environ.update(environment)
    return pickle.loads(function)()


if __name__ == "__main__":
    with suppress(EOFError, ConnectionError):
        _serve(*map(int, sys.argv[1:]))
    os._exit(0)  # Python would need a second to unload PyTorch

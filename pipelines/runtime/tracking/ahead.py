"""Imports MLflow in a background process, as the import takes longer than a small stage's work."""

from __future__ import annotations

import gc
import importlib
import os
import signal
import sys
import warnings
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from multiprocessing import get_context
from multiprocessing.connection import Connection
from typing import Protocol

from pipelines.support.errors import VSRError

_MODULE = "mlflow.store.tracking.sqlalchemy_store"


class Call(Protocol):
    """Runs a function that logs to MLflow, with picklable arguments, and re-raises its errors."""

    def __call__(self, function: Callable[..., None], *arguments: object) -> None: ...


@contextmanager
def importing_ahead() -> Iterator[Call]:
    """Import MLflow in a forked process, while the block does the stage's work.

    The block gets a function `call`. `call(function, *arguments)` runs a function that logs to
    MLflow in the forked process, and waits for it. It can be used only once.

    Enter the block before any thread starts, because it forks. The function runs in this process
    instead if MLflow is already imported, or on systems other than Linux, where forking is unsafe.
    """
    if "mlflow" in sys.modules or sys.platform != "linux":
        yield lambda function, *arguments: function(*arguments)
        return
    forking = get_context("fork")
    ours, theirs = forking.Pipe()
    process = forking.Process(target=_serve, args=(theirs, ours), daemon=True)
    process.start()
    theirs.close()

    def call(function: Callable[..., None], *arguments: object) -> None:
        try:
            ours.send((function, arguments))
            error = ours.recv()
        except (EOFError, ConnectionError) as lost:
            raise VSRError(
                "the process that logs to MLflow has ended early: run the command again; "
                "finished work is kept."
            ) from lost
        if error is not None:
            raise error

    try:
        yield call
    finally:
        process.kill()
        process.join()
        ours.close()


def _serve(connection: Connection, other_end: Connection) -> None:
    other_end.close()  # so that the connection ends with the stage, even if that is killed
    # The stage handles these signals and then kills this process.
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.SIG_IGN)
    gc.disable()
    importlib.import_module(_MODULE)
    # Done now to speed up the first query. The deprecation warnings are about MLflow's own code.
    with warnings.catch_warnings(action="ignore", category=DeprecationWarning):
        importlib.import_module("sqlalchemy.orm").configure_mappers()
    try:
        function, arguments = connection.recv()
    except EOFError:
        os._exit(0)
    try:
        function(*arguments)
    except (VSRError, OSError, MemoryError) as error:
        # Any other exception is a bug, and this process prints its traceback.
        connection.send(error)
    else:
        sys.stdout.flush()
        connection.send(None)

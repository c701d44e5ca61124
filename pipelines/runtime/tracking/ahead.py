"""Imports MLflow in another process while a stage works. The import takes longer than the work of a small stage."""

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
    """Calls a function that logs, with picklable arguments, and raises its errors."""

    def __call__(self, function: Callable[..., None], *arguments: object) -> None: ...


@contextmanager
def importing_ahead() -> Iterator[Call]:
    """Gives a `Call`, for one use. Enter the block before any thread starts, as it forks.

    The call runs in this process if MLflow is imported already, and on systems other than Linux, where forking is not safe.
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
                "the process that logs to MLflow has ended early: run the command again; finished work is kept."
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
    for number in (
        signal.SIGINT,
        signal.SIGTERM,
        signal.SIGHUP,
    ):  # the stage reports them, and ends this process
        signal.signal(number, signal.SIG_IGN)
    gc.disable()
    importlib.import_module(_MODULE)
    with warnings.catch_warnings(
        action="ignore", category=DeprecationWarning
    ):  # they concern MLflow
        importlib.import_module("sqlalchemy.orm").configure_mappers()  # or the first query would
    try:
        function, arguments = connection.recv()
    except EOFError:
        os._exit(0)
    try:
        function(*arguments)
    except (
        VSRError,
        OSError,
        MemoryError,
    ) as error:  # others are mistakes in the code, whose traceback is printed here
        connection.send(error)
    else:
        sys.stdout.flush()
        connection.send(None)

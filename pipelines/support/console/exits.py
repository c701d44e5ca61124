"""Ends a stage or command with one sentence, not a traceback, if the user can fix the error."""

from __future__ import annotations

import atexit
import errno
import getpass
import logging
import os
import signal
import sys
import threading
import time
from _thread import start_new_thread
from collections.abc import Iterator
from contextlib import contextmanager
from types import TracebackType

from pipelines.support.console import status
from pipelines.support.errors import VSRError
from pipelines.support.machine.system import POSIX

log = logging.getLogger(__name__)

_DISK_FULL = {errno.ENOSPC, errno.EDQUOT}
_UNUSABLE_PATH = {
    errno.EACCES,
    errno.EPERM,
    errno.EROFS,
    errno.ENOTDIR,
    errno.EISDIR,
    errno.ENAMETOOLONG,
    errno.ELOOP,
}
_TOO_MANY_FILES = {errno.EMFILE, errno.ENFILE}
_TERMINATING = [getattr(signal, name) for name in ("SIGTERM", "SIGHUP") if hasattr(signal, name)]
_SIGNAL_STATUSES = {128 + number for number in (signal.SIGINT, *_TERMINATING)}
_INTERRUPTED = "interrupted: finished work is kept; run the same command again to resume."


@contextmanager
def translate_errors() -> Iterator[None]:
    """Exit with one sentence instead of a traceback on errors that the user can fix.

    `kill` and a closed terminal interrupt the block as Ctrl-C does, so that incomplete files are
    removed.

    Raises:
        SystemExit: with status 1 and a message for a `VSRError`, a `MemoryError` or a fixable
            `OSError`; or with status 128 plus the number of the signal that interrupted the block.
            Other exceptions pass through.
    """
    _ensure_user_name()
    with _interrupted_by_signals(), _lost_signals_repeated():
        try:
            yield
        except KeyboardInterrupt:
            print(_INTERRUPTED, file=sys.stderr)
            raise SystemExit(128 + signal.SIGINT) from None
        except SystemExit as ended:
            if ended.code in _SIGNAL_STATUSES:  # typer turns Ctrl-C into this exception too
                print(_INTERRUPTED, file=sys.stderr)
            raise
        except (VSRError, MemoryError, OSError) as error:
            if (message := _message(error)) is None:
                raise
            log.debug("the error's traceback:", exc_info=error)
            raise SystemExit(f"error: {message}") from error


def _excepthook(
    kind: type[BaseException], error: BaseException, trace: TracebackType | None
) -> None:
    """A `sys.excepthook` that applies `translate_errors` to exceptions raised during imports."""
    try:
        with translate_errors():
            raise error.with_traceback(trace)
    except SystemExit as ended:
        if isinstance(ended.code, str):
            status.listen_to_request()  # a stage that fails in its imports has not done so yet
            ended.code = status.attach_errors(ended.code)
        raise
    except BaseException:
        sys.__excepthook__(kind, error, trace)


def _unraisablehook(dropped: sys.UnraisableHookArgs) -> None:
    """A `sys.unraisablehook` that resends a signal whose exception Python has dropped.

    That happens when the signal arrives in a `__del__` method or in a callback from C.
    """
    error = dropped.exc_value
    if isinstance(error, KeyboardInterrupt):
        start_new_thread(_repeat, (signal.SIGINT,))
    elif isinstance(error, SystemExit) and error.code in _SIGNAL_STATUSES:
        start_new_thread(_repeat, (signal.Signals(int(error.code or 0) - 128),))
    else:
        sys.__unraisablehook__(dropped)


def set_hooks() -> None:
    """Install hooks that report errors and interruptions as `translate_errors` does.

    They cover the imports that run before a `translate_errors` block is entered.
    """
    sys.excepthook, sys.unraisablehook = _excepthook, _unraisablehook


def _message(error: VSRError | MemoryError | OSError) -> str | None:
    """The sentence that reports an error, None if the user cannot fix it."""
    if isinstance(error, VSRError):
        return str(error)
    if isinstance(error, MemoryError):
        return (
            "this machine has too little free memory: close other programs, or use smaller frames."
        )
    where = str(error.filename) if error.filename else None
    if error.errno in _DISK_FULL:
        return (
            f"the disk is full ({where or 'while writing'}): free some space and run the command "
            "again to resume."
        )
    if error.errno in _TOO_MANY_FILES:
        return (
            f"too many files are open ({where or error.strerror}): raise the limit, e.g. with "
            "`ulimit -n 65536`, and run the command again."
        )
    if "AF_UNIX path" in str(error):
        return (
            f"the path of a socket is too long ({str(error).rpartition(' ')[2]}): "
            "set RAY_TMPDIR to a folder with a short path, e.g. /tmp, and run the command again."
        )
    home = os.path.expanduser("~")
    if where and (error.errno in _UNUSABLE_PATH or (error.errno == errno.ENOENT and where == home)):
        at_home = home in (where, os.path.dirname(where)) or (
            home != os.sep and where.startswith(home + os.sep)
        )
        remedy = (
            f"set HOME, which is {home}, to a folder that you own"
            if at_home
            else "check its path and permissions"
        )
        return (
            f"{where} cannot be used ({error.strerror}): {remedy}, and run the command again to "
            "resume."
        )
    return None


def _ensure_user_name() -> None:
    """Set `USER` if the user id has no name, as in some containers, because DVC needs one."""
    if not POSIX:
        return
    try:
        getpass.getuser()
    except OSError:
        os.environ.setdefault("USER", f"user{os.getuid()}")


@contextmanager
def _interrupted_by_signals() -> Iterator[None]:
    """Raise SystemExit in the block on SIGTERM and SIGHUP, unless they are ignored (nohup).

    A script's background commands ignore SIGINT. During the block, it is ignored through a no-op
    handler instead, which child processes do not inherit; otherwise `vsr repro` could not interrupt
    its stages.
    """

    def end(number: int, frame: object) -> None:
        raise SystemExit(128 + number)

    def ignore(number: int, frame: object) -> None:
        pass

    previous = {number: signal.getsignal(number) for number in (*_TERMINATING, signal.SIGINT)}
    handlers = {number: end for number in _TERMINATING if previous[number] == signal.SIG_DFL}
    if previous[signal.SIGINT] == signal.SIG_IGN:
        handlers[signal.SIGINT] = ignore
    if threading.current_thread() is not threading.main_thread():
        handlers = {}
    for number, handler in handlers.items():
        signal.signal(number, handler)
    try:
        yield
    finally:
        for number in handlers:
            signal.signal(number, previous[number])
        # Ctrl-C at exit would only add tracebacks of libraries that clean up.
        atexit.register(signal.signal, signal.SIGINT, signal.SIG_IGN)


@contextmanager
def _lost_signals_repeated() -> Iterator[None]:
    """Resend signals whose exceptions Python drops during the block; see `_unraisablehook`."""
    previous, sys.unraisablehook = sys.unraisablehook, _unraisablehook
    try:
        yield
    finally:
        sys.unraisablehook = previous


def _repeat(number: signal.Signals) -> None:
    time.sleep(0.01)  # until the main thread has left the method that dropped the exception
    if not POSIX:  # on Windows, `os.kill` ends the process without any cleanup
        signal.raise_signal(number)
    else:
        os.kill(os.getpid(), number)  # a real signal, which also ends a wait for input

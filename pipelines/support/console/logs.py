"""Sends the project's messages to standard error, and all that a stage says to its log.

Modules use `logging.getLogger(__name__)`. Tracebacks of handled errors have the level DEBUG: they
are always in a stage's log, and in the terminal only with `--debug`.
"""

from __future__ import annotations

import logging
import re
import sys
import warnings
from collections.abc import Iterator
from contextlib import contextmanager, redirect_stderr, redirect_stdout, suppress
from pathlib import Path
from typing import Any, TextIO, cast

from pipelines.support import settings
from pipelines.support.console import status
from pipelines.support.disk.atomic import file_name

_PACKAGES = (__name__.removesuffix(".support.console.logs"), "stages")
_SECRETS = re.compile(r"(?<=://)[^\s@]*:\S*(?=@)|(?<=Signature=)[^\s&'\"]+")
"""The credentials in an address, which a library's exception may quote."""


def configure() -> None:
    """Show the project's messages on standard error. Each entry point calls this."""
    for logger in map(logging.getLogger, _PACKAGES):
        logger.setLevel(logging.DEBUG)
        logger.addHandler(_HANDLER)
    # Published Swin networks cause it in every stage, and it changes no result.
    warnings.filterwarnings("ignore", "torch.meshgrid: in an upcoming release", UserWarning)


def file_of(stage: str) -> Path:
    """The log of a stage's last run, relative to the workspace."""
    return Path(".vsr", "logs", f"{'@'.join(map(file_name, stage.split('@')))}.log")


@contextmanager
def copy_output(path: Path) -> Iterator[None]:
    """During the block, write all output and all messages to a new file too."""
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(b"")
    out, errors = (cast(TextIO, _Tee(stream, path)) for stream in (sys.stdout, sys.stderr))
    _HANDLER.path = path
    try:
        with redirect_stdout(out), redirect_stderr(errors):
            yield
    finally:
        _HANDLER.path = None


def _append(path: Path, text: str) -> None:
    # A full disk is reported by the work that it stops.
    with suppress(OSError), path.open("a", encoding="utf-8", errors="backslashreplace") as file:
        file.write(_SECRETS.sub("***", text))


class _Tee:
    """A text stream that also appends to a file, except for the frames of progress bars."""

    def __init__(self, stream: TextIO, path: Path) -> None:
        self._stream = stream
        self._path = path

    def write(self, text: str) -> int:
        written = self._stream.write(text)
        if "\x1b" not in text:
            _append(self._path, status.strip(text))
        return written

    def __getattr__(self, name: str) -> Any:
        return getattr(self._stream, name)


class _Handler(logging.Handler):
    """Writes to the current `sys.stderr`, which progress bars replace while they are shown."""

    path: Path | None = None

    def emit(self, record: logging.LogRecord) -> None:
        if record.levelno > logging.DEBUG or settings.DEBUG.get():
            print(_SECRETS.sub("***", self.format(record)), file=sys.stderr, flush=True)
        elif self.path:
            _append(self.path, f"{self.format(record)}\n")


_HANDLER = _Handler()

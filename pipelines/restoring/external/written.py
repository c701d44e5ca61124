"""Tells the files that another tool writes into its own folder from those that a user edits.

A log or a cache must not change the tool's checksum, or every run would outdate itself. So the
tool's files are compared before and after each run. A file that the run has written counts as it
did before, for as long as nothing else changes it.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import NamedTuple
from uuid import uuid4

import filelock

from pipelines.restoring.external.tool_files import SCRIPTS, WEIGHTS
from pipelines.support import checkout
from pipelines.support.disk import atomic, digests
from pipelines.support.errors import VSRError

_EDITABLE = {*SCRIPTS, *WEIGHTS, ".yaml", ".yml", ".json", ".toml", ".ini", ".cfg"}
"""The suffixes of code, settings and weights, which a user may change while the tool runs."""


class _File(NamedTuple):
    """A file that a run has written.

    Attributes:
        stamp: its size and times after that run.
        sha256: its hash before the tool first wrote it; None if the tool has created it.
    """

    stamp: str
    sha256: str | None


class Written:
    """What the tools of one working folder have written. Several stages may run them at once.

    Args:
        root: the workspace.
        folder: the working folder.
    """

    def __init__(self, root: Path, folder: Path) -> None:
        original = checkout.original(root)
        # The temporary copy of an experiment shares the record of its workspace.
        place = original if folder.resolve() == root.resolve() else folder
        self._home = original / ".vsr" / "tools" / digests.of_text(ascii(place.resolve()))[:16]
        self._record = self._home / "written.json"
        self._runs = self._home / "runs"

    @contextmanager
    def locked(self) -> Iterator[None]:
        """Keep runs from beginning and from being recorded during the block."""
        self._runs.mkdir(parents=True, exist_ok=True)
        with filelock.FileLock(self._home / "lock"):
            yield

    @property
    def is_running(self) -> bool:
        """Whether a command is running in the folder. Ask only while the record is `locked`."""
        for file in self._runs.iterdir():
            try:
                with filelock.FileLock(file, blocking=False):
                    file.unlink(missing_ok=True)  # its stage has ended, or was killed
            except filelock.Timeout:
                return True
        return False

    def without_own_changes(
        self, files: Collection[tuple[str, Path]], sha256: Callable[[Path], str]
    ) -> dict[str, str]:
        """Hash a tool's labelled `files` as if the tool had written nothing, in a fixed order."""
        written = self._read()
        hashes = {}
        for label, file in files:
            own = written.get(_name(file))
            digest = own.sha256 if own and own.stamp == _stamp(file) else sha256(file)
            if digest:
                hashes[f"{label} {digest}"] = digest  # files in two folders may share a label
        return dict(sorted(hashes.items()))

    def observe[T](
        self,
        tool: str,
        run: Callable[[], T],
        list_files: Callable[[], Collection[Path]],
        sha256: Callable[[Path], str],
    ) -> T:
        """Call `run`, which runs a tool once, record what that writes, and return its result.

        If code, settings or weights change meanwhile, `run` is called again: a tool that rewrites
        its own settings does so in every run, and a user does not.

        Args:
            tool: its name, for the error.
            list_files: returns the tool's files.
            sha256: hashes a file.

        Raises:
            VSRError: the tool was edited during the run.
        """
        with self.locked():
            if not self.is_running:
                self._forget_edited()
            known = self._read().keys()
            stamps, hashes = _stamps(list_files()), {}
            for name in stamps:
                with suppress(FileNotFoundError):  # a temporary file of a parallel run
                    hashes[name] = sha256(Path(name))
            running = filelock.FileLock(self._runs / uuid4().hex)
            running.acquire()
        editable = {name for name in stamps.keys() - known if Path(name).suffix in _EDITABLE}
        rewritten: set[str] = set()
        try:
            result = run()
            first = _stamps(list_files())
            if changed := {name for name in editable if first.get(name) != stamps[name]}:
                result = run()
                second = _stamps(list_files())
                rewritten = {name for name in changed if second.get(name) != first.get(name)}
                for name in sorted(changed - rewritten):
                    # If it was only saved again, or its edit undone, the second result is valid.
                    if name not in second or sha256(Path(name)) != hashes.get(name):
                        raise VSRError(f"{name} changed while {tool} ran: run `vsr repro` again.")
            return result
        finally:
            with self.locked():
                written = self._read()
                for name, stamp in _stamps(list_files()).items():
                    if stamp == stamps.get(name) or name in editable - rewritten:
                        continue
                    is_rewritten = name in written and name in hashes
                    digest = written[name].sha256 if is_rewritten else hashes.get(name)
                    written[name] = _File(stamp, digest)
                self._write(written)
                running.release()

    def _forget_edited(self) -> None:
        written = self._read()
        self._write({name: own for name, own in written.items() if own.stamp == _stamp(Path(name))})

    def _read(self) -> dict[str, _File]:
        with suppress(OSError, ValueError, TypeError):  # without it, a tool only runs once more
            return {name: _File(*own) for name, own in json.loads(self._record.read_text()).items()}
        return {}

    def _write(self, written: Mapping[str, _File]) -> None:
        atomic.write(self._record, json.dumps(written).encode(), durable=False)


def _name(file: Path) -> str:
    return str(file.resolve())


def _stamps(files: Collection[Path]) -> dict[str, str]:
    return {_name(file): _stamp(file) for file in files}


def _stamp(file: Path) -> str:
    """A text that changes whenever a file is written; empty if it is missing."""
    with suppress(FileNotFoundError):
        status = file.stat()
        return f"{status.st_size} {status.st_mtime_ns} {status.st_ctime_ns}"
    return ""

"""Fails a stage if this project's own source is edited while it runs.

That can happen only in a checkout. A process has imported most of these files before it knows its
stage, so it cannot read them from a copy, as it does with a user's files. Instead, each process
checks that a module still has the hash that it had when the stage started.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from pipelines.own_code import file_names, observed
from pipelines.runtime.dependencies import imports, of_own_code
from pipelines.support import checkout
from pipelines.support.errors import VSRError
from pipelines.support.importing import snapshot


@dataclass(frozen=True)
class Expected:
    """This project's code as a stage's key has it. It is pickled for the workers.

    Attributes:
        digests: the hash of each file's code, as fingerprints have it, by its path in the project.
        states: the SHA-256 of the files that are known to have that code. It saves parsing them.
        started: the Unix time at which the stage started.
        folder: where the stage's own process has the code.
    """

    digests: Mapping[str, str]
    states: Mapping[str, str]
    started: float
    folder: Path


current: Expected | None = None

_has_hook = False


def expect(digests: Mapping[str, str], started: float) -> Expected | None:
    """Describe the code that these entries of fingerprints stand for; None if it is installed."""
    if checkout.INSTALLED:
        return None
    ours = {}
    states = {}
    for name, digest in digests.items():
        file = checkout.CODE / name
        if file_names.is_ours(str(file)) and file.is_file():
            ours[name] = digest
            state = observed.state_of(file)
            if digest in _digests(name) and observed.state_of(file) == state:
                states[name] = state
    return Expected(ours, states, started, checkout.CODE)


def guard(expected: Expected | None, imported_since: float | None) -> None:
    """Compare the modules that this process has imported, and from now on each new one.

    Args:
        imported_since: the Unix time before which the process imported none of them; None if it has
            its own copy of the code. A file that was written later may have been imported in any
            state.

    Raises:
        VSRError: a module may differ from the key. Imports raise it too.
    """
    global current, _has_hook
    current = expected
    if expected is None:
        return
    # Not all modules: in a forked process, each one that is touched costs a copy of its page.
    for name in ("__main__", *map(_module_of, expected.digests)):
        file = getattr(sys.modules.get(name), "__file__", None)
        if isinstance(file, str):
            _compare(file, imported_since)
    if not _has_hook:
        _has_hook = True
        snapshot.hook_imports()
        sys.addaudithook(_on_event)


def edited() -> list[str]:
    """The files of this project that were edited since the running stage began."""
    return [name for name in current.states if _differs(name, current)] if current else []


def _on_event(event: str, arguments: tuple[Any, ...]) -> None:
    if event == snapshot.IMPORT_EVENT:
        _compare(arguments[0], None)


def _compare(file: str, imported_since: float | None) -> None:
    if current is None or not file_names.is_ours(file):
        return
    folders = file_names.our_folders().values()
    package = next(filter(Path(file).is_relative_to, folders))
    name = Path(file).relative_to(package.parent).as_posix()
    if name not in current.digests:
        return
    if imported_since is not None and os.path.getctime(file) > imported_since:
        raise VSRError(f"{name} changed while a process of the stage was starting: run it again.")
    if _differs(name, current):
        raise VSRError(
            f"{name} changed, and is no longer the code that this stage or its network was keyed "
            "with: undo the edit and run the command again to resume, or keep it and run `vsr repro`."
        )


def _differs(name: str, expected: Expected) -> bool:
    state = observed.state_of(_file_of(name))
    if state == expected.states.get(name):
        return False
    return state == observed.MISSING or expected.digests[name] not in _digests(name)


def _file_of(name: str) -> Path:
    package, _, inside = name.partition("/")
    return file_names.our_folders()[package] / inside


def _module_of(name: str) -> str:
    return name.removesuffix(".py").removesuffix("/__init__").replace("/", ".")


def _digests(name: str) -> set[str]:
    """The digests that a fingerprint may have of a file: with the wording of messages, or without."""
    if not name.endswith(".py"):
        return {of_own_code.digest_of_text_file(_file_of(name))}
    code = imports.analyse(_module_of(name), _file_of(name))
    return {code.digest, code.without_wording}

"""The state of a training: written at every checkpoint, read to resume after an interruption."""

from __future__ import annotations

import io
import os
import zipfile
from collections.abc import Callable
from pathlib import Path
from typing import Any, BinaryIO

import torch
from torch import Tensor

from models.checkpoints import trained_weights
from pipelines.support import atomic
from pipelines.support.errors import VSRError, check_version

VERSION = 2
"""The format version of a state file, stored in it as `version`."""

State = dict[str, Any]
"""Everything needed to resume a training.

- `step`: the number of steps done.
- `frozen`: the sha256 of each file of pretrained parameters that stay frozen, by name.
- `learners`: the state of each learner by name, see `Learner.state`.
- `selection`: see `Selection.state`.
- `vsr`: the name and options of the first learner's network, with which `models.load` opens the
  file.

States written by earlier releases may lack the last two.
"""


def final_weights(state: State) -> dict[str, Tensor]:
    """Return the weights that a training ends with, from its final state.

    These are the weights that it selected, if any. Otherwise they are the first learner's, using
    its moving average if it has one.
    """
    return trained_weights(state)


def save(state: State, path: Path) -> None:
    """Write a state atomically. The previous state is kept beside it, for `newest`.

    Raises:
        VSRError: it cannot be written; the previous states are unchanged.
    """
    _write(path, lambda file: torch.save({**state, "version": VERSION}, file))


def packed(state: State) -> bytes:
    """Serialise a training state to bytes, which `put` can write to a file."""
    buffer = io.BytesIO()
    torch.save({**state, "version": VERSION}, buffer)
    return buffer.getvalue()


def put(data: bytes, path: Path) -> None:
    """Write the bytes from `packed` to a state file atomically, keeping the previous state."""
    _write(path, lambda file: file.write(data))


def _write(path: Path, write: Callable[[BinaryIO], object]) -> None:
    partial = path.with_name(path.name + ".partial")
    try:
        with partial.open("wb") as file:
            write(file)
        if path.exists():
            os.replace(path, _previous(path))
        atomic.replace(partial, path)
    except (OSError, RuntimeError) as error:
        # After a failed write, closing the file fails too, and torch raises that error instead.
        partial.unlink(missing_ok=True)
        cause = error if isinstance(error, OSError) else error.__context__
        if not isinstance(cause, OSError):
            raise
        raise VSRError(
            f"the training state {path} cannot be written ({cause.strerror or cause}): make room "
            "on its disk and run again to resume from the previous state."
        ) from error


def newest(path: Path, say: Callable[[str], None]) -> State | None:
    """Load the training state to resume from.

    This is the state at `path` or, if that is missing or unreadable, the previous one. An
    unreadable state is reported through `say`.

    Returns:
        None if there is no state.

    Raises:
        VSRError: no state can be read, or the newest is of a newer format.
    """
    previous = _previous(path)
    if not path.is_file():
        return load(previous) if previous.is_file() else None
    try:
        stored = _read(path)
    except VSRError as error:
        if not previous.is_file():
            raise
        state = load(previous)
        reason = str(error).partition(": remove")[0]
        say(f"resuming from the previous state, of step {state['step']}: {reason}")
        return state
    return _current(stored, path)


def _previous(path: Path) -> Path:
    return path.with_name("before_" + path.name)


def load(path: Path) -> State:
    """Read a state onto the CPU.

    Raises:
        VSRError: it cannot be read, or is of a newer format.
    """
    return _current(_read(path), path)


def _current(stored: dict[str, Any], path: Path) -> State:
    """Convert the content of a state file, of this or an older version, to the current `State`."""
    check_version("training state", path, stored.pop("version", None), VERSION)
    if "optimiser" not in stored:
        return stored
    # Version 1 had a single learner: SPyNet, or a network that restores.
    name = (
        "flow" if any(key.startswith("basic_module.") for key in stored["network"]) else "restorer"
    )
    learner = {key: stored[key] for key in ("network", "optimiser", "average")}
    return {"step": stored["step"], "frozen": {}, "learners": {name: {**learner, "scaler": None}}}


def is_damaged(file: BinaryIO) -> bool:
    """Whether a state file fails the CRCs of its ZIP archive, which `torch.load` ignores."""
    try:
        with zipfile.ZipFile(file) as archive:
            return archive.testzip() is not None
    except (zipfile.BadZipFile, EOFError, ValueError):
        file.seek(0)
        return file.read(2) in (b"PK", b"\0\0", b"")  # anything else is no archive at all


def _read(path: Path) -> dict[str, object]:
    try:
        with path.open("rb") as file:
            if is_damaged(file):
                raise ValueError("it is damaged")
        return torch.load(path, map_location="cpu", weights_only=True)
    except Exception as error:  # each kind of damage raises a different exception in torch
        reason = " ".join(str(error).split())[:200] or type(error).__name__
        raise VSRError(
            f"the training state {path} cannot be read ({reason}): remove it to start over."
        ) from error

"""The state of a training: written at every checkpoint, read to resume after an interruption."""

from __future__ import annotations

import zipfile
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any, BinaryIO

import torch
from torch import Tensor

from models.checkpoints import FROZEN, checksum, trained_weights
from pipelines.support.disk import files
from pipelines.support.errors import VSRError, check_version

VERSION = 3
"""The newest `version` of a state file. One that omits no weights is written as version 2."""

State = dict[str, Any]
"""Everything needed to resume a training.

- `step`: the number of steps done.
- `frozen`: the sha256 of each file of pretrained parameters that stay frozen, by name.
- `learners`: the state of each learner by name, see `Learner.state`.
- `selection`: see `Selection.state`.
- `variables`: what foreign networks and losses have changed outside their state dicts, see
  `variables.py`. It is absent if the training has no such code.
- `vsr`: the name and options of the first learner's network, with which `models.load` opens the
  file.

States written by earlier releases may lack the last three. A final state also has `evidence`, see
`failures.find`, and `unfinished`: the `selection` that a longer training has at that step, or None
if that would stop early there too. After a training on a GPU, `steps_ran` says in which way.
"""


def final_weights(state: State) -> dict[str, Tensor]:
    """Return the weights that a training ends with, from its final state.

    These are the weights that it selected, if any. Otherwise they are the first learner's, using
    its moving average if it has one.
    """
    return trained_weights(state)


def reopen(state: State, iterations: int, keep_scores: bool = True) -> State:
    """Return the state that a training of `iterations` steps has at the step of `state`.

    `state` may be the final one of a shorter training that took the same steps.

    Args:
        keep_scores: false if the validation clips have changed. Only a training that selects no
            weights by them can go on then.
    """
    if state["step"] == iterations:
        return state
    if unfinished := state.get("unfinished"):
        state = {key: state[key] for key in state.keys() - {"evidence", "unfinished", "steps_ran"}}
        state["selection"] = unfinished
    if not keep_scores:
        state = state | {"selection": {"psnrs": {}, "best": None, "outcome": None}}
    return state


def save(state: State, path: Path) -> None:
    """Write a state atomically. The previous state is kept beside it, for `newest`.

    Raises:
        VSRError: it cannot be written; the previous states are unchanged.
    """
    _write(path, partial(torch.save, {**state, "version": VERSION if "omitted" in state else 2}))


class Checkpoints:
    """Saves a training's states, leaving out the frozen weights, which the training never updates.

    This keeps the checkpoints of a mostly frozen network small. The frozen weights are written
    once, to the file `FROZEN` in the same folder. A state has their checksum under the key
    `omitted`, so that loading it can check that the two files belong together.

    Args:
        path: the state file.
        frozen: returns the frozen weights of the first learner, by name.
    """

    def __init__(self, path: Path, frozen: Callable[[], dict[str, Tensor]]) -> None:
        self._path = path
        self._frozen = frozen
        self._written: int | None = None

    def save(self, state: State) -> None:
        """Write a state atomically, after `save_frozen` has brought the frozen weights up to date.

        A tensor is left out of the state only if it equals the frozen weight of the same name.
        """
        if frozen := self._frozen():
            # Checked at every checkpoint, because a network may change frozen weights itself.
            state = {**state, "omitted": self.save_frozen()}

            def without_frozen(weights: dict[str, Tensor]) -> dict[str, Tensor]:
                return {
                    name: value
                    for name, value in weights.items()
                    if name not in frozen or not torch.equal(value, frozen[name].to(value.device))
                }

            state = _map_weights(state, without_frozen)
        save(state, self._path)

    def save_frozen(self) -> int:
        """Write the frozen weights to the file `FROZEN`, and return their checksum.

        Nothing is written if there are none, or if the file has the same ones. Other weights in the
        file are kept beside it, because the states that exist so far need them.
        """
        frozen = self._frozen()
        if (crc := checksum(frozen)) != self._written and frozen:
            path = self._path.with_name(FROZEN)
            stored = self._written
            if stored is None:
                with suppress(VSRError):  # it is missing or damaged
                    stored = checksum(_read(path))
            if stored != crc:
                _write(path, partial(torch.save, frozen), keep=stored is not None)
        self._written = crc
        return crc


def _map_weights(state: State, change: Callable[[dict[str, Tensor]], dict[str, Tensor]]) -> State:
    """Return a state with `change` applied to the first learner's weights.

    It is applied to each of the current, the averaged and the best weights that the state has.
    """
    name, first = next(iter(state["learners"].items()))
    first = first | {key: change(first[key]) for key in ("network", "average") if first[key]}
    changed = state | {"learners": state["learners"] | {name: first}}
    for key in "selection", "unfinished":
        if (selection := state.get(key)) and selection["best"] is not None:
            changed[key] = selection | {"best": change(selection["best"])}
    return changed


def _write(path: Path, write: Callable[[BinaryIO], object], keep: bool = True) -> None:
    """Write a file atomically by calling `write`. With `keep`, its previous version is kept."""
    try:
        with (
            files.outgoing(path, _previous(path) if keep else None) as draft,
            draft.open("wb") as file,
        ):
            write(file)
    except (OSError, RuntimeError) as error:
        # After a failed write, closing the file fails too, and torch raises that error instead.
        cause = error if isinstance(error, OSError) else error.__context__
        if not isinstance(cause, OSError):
            raise
        raise VSRError(
            f"the training state {path} cannot be written ({cause.strerror or cause}): make room "
            "on its disk and run again to resume from the previous state."
        ) from error


def newest(
    path: Path, say: Callable[[str], None], frozen: dict[str, Tensor] | None = None
) -> State | None:
    """Load the training state to resume from.

    This is the state at `path` or, if that is missing or unreadable, the previous one.

    Args:
        say: is called with a message if the state at `path` is unreadable.
        frozen: the network's frozen weights, if the caller has them. `Checkpoints` leaves these out
            of a state. If their checksum is the one in the state, they are filled in from here;
            otherwise they are read from the file `FROZEN`.

    Returns:
        None if there is no state.

    Raises:
        VSRError: no state can be read, or the newest is of a newer format.
    """
    previous = _previous(path)
    if not files.local(path).is_file():
        return load(previous, frozen) if files.local(previous).is_file() else None
    try:
        stored = _read(path)
    except VSRError as error:
        if not files.local(previous).is_file():
            raise
        state = load(previous, frozen)
        reason = str(error).partition(": remove")[0]
        say(f"resuming from the previous state, of step {state['step']}: {reason}")
        return state
    return _current(stored, path, frozen)


def _previous(path: Path) -> Path:
    return path.with_name("before_" + path.name)


def load(path: Path, frozen: dict[str, Tensor] | None = None) -> State:
    """Load the training state at `path`, which may be on another node of the cluster.

    Its tensors are memory-mapped from the file, on the CPU. See `newest` for `frozen`.

    Raises:
        VSRError: it cannot be read, or is of a newer format.
    """
    return _current(_read(path), path, frozen)


def _current(stored: dict[str, Any], path: Path, frozen: dict[str, Tensor] | None) -> State:
    """Convert the content of a state file, of this or an older version, to the current `State`.

    Frozen weights that the file omits are filled in, as `newest` describes.
    """
    check_version("training state", path, stored.pop("version", None), VERSION)
    if (crc := stored.pop("omitted", None)) is not None:
        if not frozen or checksum(frozen) != crc:
            frozen = _read_frozen(path, crc)
        return _map_weights(stored, frozen.__or__)
    if "optimiser" not in stored:
        return stored
    # Version 1 had a single learner: SPyNet, or a network that restores.
    is_spynet = any(key.startswith("basic_module.") for key in stored["network"])
    name = "flow" if is_spynet else "restorer"
    learner = {key: stored[key] for key in ("network", "optimiser", "average")}
    return {"step": stored["step"], "frozen": {}, "learners": {name: {**learner, "scaler": None}}}


def _read_frozen(path: Path, crc: int) -> dict[str, Tensor]:
    """Read the frozen weights with the checksum `crc`, which the state at `path` omits."""
    file = path.with_name(FROZEN)
    with suppress(VSRError):  # the training may have stopped between replacing it and the state
        if checksum(frozen := _read(_previous(file))) == crc:
            return frozen
    if checksum(frozen := _read(file)) != crc:
        raise VSRError(f"{FROZEN} does not belong to {path}: remove both to start over.")
    return frozen


def is_damaged(file: BinaryIO) -> bool:
    """Whether a state file is truncated or fails the CRCs of its ZIP archive.

    `torch.load` ignores the CRCs, so it would load damaged weights without an error. A file that is
    clearly no ZIP archive does not count as damaged.
    """
    try:
        with zipfile.ZipFile(file) as archive:
            return archive.testzip() is not None
    except zipfile.BadZipFile, EOFError, ValueError:
        file.seek(0)
        return file.read(2) in (b"PK", b"\0\0", b"")  # anything else is no archive at all


def _read(path: Path) -> dict[str, Any]:
    here = files.local(path)
    try:
        with here.open("rb") as file:
            if is_damaged(file):
                raise ValueError("it is damaged")
        return torch.load(here, map_location="cpu", weights_only=True, mmap=True)
    except Exception as error:  # each kind of damage raises a different exception in torch
        reason = " ".join(str(error).split())[:200] or type(error).__name__
        raise VSRError(
            f"the training state {path} cannot be read ({reason}): remove it to start over."
        ) from error

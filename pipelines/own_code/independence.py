"""Tests whether a piece treats a clip alike, whichever clips came before it.

A reset undoes only the changes that it recognises, and no list of idioms is complete. So before a
piece's first call in a process, it is run on the clips A, B and A again, and on B alone, always with
the same seeds. A and B are noise in the shapes of that call. If the results differ, or a variable
keeps changing in spite of the resets, the piece is isolated. If that does not help, it is refused.

The runs take place in forks, so they leave no trace. Each process decides for itself, so a result
does not depend on whether the stage `check` has run. That stage also compares with a fresh process.

On a CPU, isolated code runs in a forked process for each clip or sample, which is slower. Code on a
GPU cannot be forked, so its class is created anew for each clip. A network is never isolated: it is
refused if its results depend on earlier clips. Randomness that no seed reaches, such as the clock,
is always refused. The test is short, so it can miss a library's state that acts only after many
calls.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import Future
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any, Literal, NamedTuple, Protocol

import torch
from torch import Tensor

from pipelines.own_code import forked, fresh, results
from pipelines.own_code.inventory import Inventory
from pipelines.own_code.loading import OwnCodeError
from pipelines.params.own_code import OwnCode
from pipelines.support.console.notes import Note, briefly, show

log = logging.getLogger(__name__)

Isolation = Literal["reset", "fork", "create"]
"""How clips are kept apart: by the reset alone, by a fork for each, or by creating the class anew."""

Clip = tuple[Literal["A", "B"], int]
"""The frames of a trial, and its seed."""

A: Clip = "A", 0
B: Clip = "B", 0

UNSEEDED = (
    "it seems to use the clock, the process, the order of a set, or random numbers that cannot be "
    "seeded, so draw from `random`, `numpy.random` or `torch`, and sort its sets"
)

_FRAMES = 2
"""Longer clips and batches are shortened to this for a trial."""
_SEEDS_OF_AUGMENTATIONS = 8
"""An augmentation often draws one of a few choices, so a single pair of runs may agree by chance."""

_said: set[str] = set()
_compared: set[str] = set()
"""The warnings that were shown, and the pieces that have agreed with a fresh process."""


class Testable(Protocol):
    """The members of a `piece.Piece` that the test uses. They are described there."""

    entry: OwnCode
    root: Path
    device: str
    gradients: bool
    training: bool
    isolation: Isolation | None

    def load(self) -> Callable[..., Any]: ...
    def reset(self, seed: int, options: Mapping[str, Any]) -> None: ...
    def reseed(self, seed: int) -> None: ...
    def __call__(self, *arguments: Any, **keywords: Any) -> Any: ...


class Call(NamedTuple):
    """The arguments of a piece's call."""

    arguments: tuple[Any, ...]
    keywords: Mapping[str, Any]

    @property
    def tensors(self) -> list[Tensor]:
        """The arguments that are tensors."""
        given = *self.arguments, *self.keywords.values()
        return [value for value in given if isinstance(value, Tensor)]

    def map(self, change: Callable[[Tensor], Tensor]) -> Call:
        """Return the call with `change` applied to each tensor."""

        def changed(value: Any) -> Any:
            return change(value.detach()) if isinstance(value, Tensor) else value

        keywords = {name: changed(value) for name, value in self.keywords.items()}
        return Call(tuple(map(changed, self.arguments)), keywords)


@dataclass
class History:
    """What some clips gave, one after the other.

    Attributes:
        outputs: the clips with their results, see `results.copied`.
        changing: the variables that differed between the first and the second time after clip A.
        changed: the variables that differed between the start and the end.
    """

    outputs: list[tuple[Clip, Any]] = field(default_factory=list)
    changing: list[str] = field(default_factory=list)
    changed: list[str] = field(default_factory=list)


def record(
    run: Callable[[Clip], Any], code: Callable[[], object], clips: Sequence[Clip]
) -> History:
    """Run code on clips in order.

    Args:
        run: returns the result of one clip, and undoes what it can.
        code: returns the object whose variables are watched.
    """
    history = History()
    watches = clips.count(A) > 1
    inventories = [Inventory(code())] if watches else []
    for clip in clips:
        history.outputs.append((clip, run(clip)))
        if watches and clip == A:
            inventories.append(Inventory(code()))
    if watches:
        history.changing = inventories[-1].changed_since(inventories[1])
        history.changed = inventories[-1].changed_since(inventories[0])
    return history


def agree(histories: Sequence[History], device: str) -> bool:
    """Whether each clip gave the same result every time, in all of the histories."""
    first: dict[Clip, Any] = {}
    for history in histories:
        for clip, output in history.outputs:
            if not results.agree(first.setdefault(clip, output), output, device):
                return False
    return True


def what_it_keeps(history: History) -> str:
    """Name the likely cause of a dependence on earlier clips, as the object of "keeps"."""
    if names := history.changing or history.changed:
        return briefly([f"`{name}`" for name in names])
    return "a state, perhaps inside a library,"


def noise(shape: Sequence[int], clip: Clip, generator: torch.Generator) -> Tensor:
    """Return random frames (..., C, H, W) in [0, 1]. Those of B are darker, and all the same."""
    frames = torch.rand(tuple(shape), generator=generator)
    if clip[0] == "A":
        return frames
    # Published networks set a flag on a still clip.
    return (frames.narrow(-4, 0, 1).expand_as(frames) if len(shape) >= 4 else frames) / 2


def warn_once(message: str) -> None:
    """Show a warning in the stage `check`. Elsewhere every worker would repeat it, so it is logged."""
    if not fresh.is_wanted():
        log.debug(message)
    elif message not in _said:
        _said.add(message)
        show([Note(message, "warning")])


def choose_isolation(piece: Testable, call: Call, options: Mapping[str, Any]) -> Isolation:
    """Test a loaded piece that has not been called yet, and return the isolation that it needs.

    Args:
        call: its first call.
        options: those that replace the options of its entry.

    Raises:
        OwnCodeError: no isolation makes its results agree.
    """
    if piece.gradients:
        if fresh.is_wanted() and _key(piece) not in _compared:
            _compare_loss(_Trial(piece, call.map(Tensor.cpu), options))
        return "reset"
    trials = [_Trial(piece, _shortened(call), options), _Trial(piece, call, options, is_real=True)]
    # Some code needs more frames, or finds no face in noise. Some cannot run in a fork.
    for in_forks in (True, False) if piece.device == "cpu" else (False,):
        for trial in trials:
            try:
                return _choose(trial, in_forks)
            except _Refused as refusal:
                raise OwnCodeError(str(refusal)) from None
            except OwnCodeError:
                continue
            except forked.ProcessFailed:
                break
    return "reset"  # it fails on the real arguments, and its first call will say why


class _Refused(Exception):
    """Unlike an `OwnCodeError` of a trial, this is final."""


@dataclass(frozen=True)
class _Trial:
    """Runs a piece on clips in the shapes of a call, or with `is_real` on variants of its values."""

    piece: Testable
    call: Call
    options: Mapping[str, Any]
    is_real: bool = False

    def history(self, clips: Sequence[Clip], isolation: Isolation) -> History:
        self.piece.isolation = isolation
        self.piece.reset(0, self.options)
        return record(self._run, self.piece.load, clips)

    def history_of_loss(self) -> list[Any]:
        """Return the results of A, B and A without any reset, as in a training."""
        self.piece.isolation = "reset"
        self.piece.load()
        self.piece.reseed(0)
        return [self._output(clip) for clip in (A, B, A)]

    def _run(self, clip: Clip) -> Any:
        self.piece.reset(clip[1], self.options)
        output = self._output(clip)
        self.piece.reset(0, self.options)
        return output

    def _output(self, clip: Clip) -> Any:
        generator = torch.Generator().manual_seed(ord(clip[0]))

        def frames(given: Tensor) -> Tensor:
            if not given.is_floating_point() or given.dim() < 3:
                return given
            if self.is_real:
                return given if clip[0] == "A" else given.flip(-1) / 2
            return noise(given.shape, clip, generator).to(given.dtype)

        arguments, keywords = self.call.map(frames)
        return results.copied(self.piece(*arguments, **keywords))


def _shortened(call: Call) -> Call:
    """Return a call with fewer frames, on the CPU, unless its clips differ in length."""
    lengths = {tensor.shape[-4] for tensor in call.tensors if tensor.dim() >= 4}
    length = min(_FRAMES, *lengths) if len(lengths) == 1 else None

    def shorten(tensor: Tensor) -> Tensor:
        frames = tensor.narrow(-4, 0, length) if length and tensor.dim() >= 4 else tensor
        return frames.to("cpu", copy=True)

    return call.map(shorten)


def _choose(trial: _Trial, in_forks: bool) -> Isolation:
    piece = trial.piece
    seeds = range(_SEEDS_OF_AUGMENTATIONS if piece.training else 1)
    alone: list[Clip] = [("B", seed) for seed in seeds]
    in_turn: list[Clip] = [A, *alone, A]

    def run(isolation: Isolation) -> list[History]:
        if not in_forks:
            return [trial.history([*in_turn, *alone], isolation)]
        runs = [partial(trial.history, clips, isolation) for clips in (in_turn, alone)]
        return [forked.call_once(each) for each in runs]

    elsewhere = _begin_in_fresh_process(trial, alone, "reset")
    histories = run("reset")
    isolation: Isolation = "reset"
    if histories[0].changing or not agree(histories, piece.device):
        kept = what_it_keeps(histories[0])
        isolation = "fork" if in_forks else "create"
        elsewhere = _begin_in_fresh_process(trial, alone, isolation)
        histories = run(isolation)
        _report_isolation(piece, isolation, histories, kept)
    if elsewhere is not None:
        _compare_with_fresh_process(piece, histories, elsewhere.result())
    return isolation


def _report_isolation(
    piece: Testable, isolation: Isolation, histories: list[History], kept: str
) -> None:
    """Say that a piece is isolated, or refuse it if its results still differ."""
    remedy = "create that in the `__init__` of a class, and keep it on `self`"
    if not agree(histories, piece.device):
        if isolation == "create" and histories[0].changed:
            raise _Refused(
                f"{piece} keeps {kept} from clip to clip, so its results depend on their order, "
                f"and it cannot run in a forked process: {remedy}."
            )
        raise _Refused(f"{piece} gives other results for the same frames and seeds: {UNSEEDED}.")
    if isolation == "fork":
        measure = "each one now starts from the first state, in a process of its own"
    elif histories[0].changing:
        measure = "although the results of a short trial agree, later ones may depend on that"
    else:
        measure = "it is now created anew for each one"
    warn_once(f"{piece} keeps {kept} from one clip or sample to the next; {measure}: {remedy}")


def _key(piece: Testable) -> str:
    return f"{piece.root} {piece} {piece.entry.model_dump_json()}"


def _begin_in_fresh_process(
    trial: _Trial, clips: Sequence[Clip], isolation: Isolation
) -> Future[History | None] | None:
    if not fresh.is_wanted() or _key(trial.piece) in _compared:
        return None
    return fresh.submit(partial(trial.history, clips, isolation))


def _compare_with_fresh_process(
    piece: Testable, here: list[History], there: History | None
) -> None:
    if there is None:
        warn_once(f"{piece} fails in a fresh process, so its results could not be compared there")
    elif not agree([*here, there], piece.device):
        cause = UNSEEDED
        if here[0].changed:
            cause = f"it keeps {what_it_keeps(here[0])} from its first clip, or {cause}"
        raise _Refused(
            f"{piece} gives other results in a fresh process, for the same frames and seeds: {cause}."
        )
    _compared.add(_key(piece))


def _compare_loss(trial: _Trial) -> None:
    """A loss may keep a state, but the same steps must give the same values in any process."""
    piece = trial.piece
    first, second = (fresh.submit(partial(trial.history_of_loss)).result() for _ in range(2))
    if first and second and not results.agree(first, second, piece.device):
        raise OwnCodeError(
            f"{piece} gives other results for the same frames and seeds: {UNSEEDED}."
        )
    _compared.add(_key(piece))

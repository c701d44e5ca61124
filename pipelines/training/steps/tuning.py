"""Chooses the memory layout and compilation of a network in training, by timing them on its GPU.

Each is tried only if the training is long enough to pay for the trial. It is kept if its gradients
agree with the plain ones, and its pass is faster on the slowest worker.
"""

from __future__ import annotations

import math
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial

import torch
from torch import distributed

from pipelines.restoring.compilation import compiled_parts, compiler_errors
from pipelines.support.errors import VSRError
from pipelines.support.machine import graphs
from pipelines.support.machine.memory import is_out_of_gpu_memory
from pipelines.training import ranks
from pipelines.training.batches.batch import Batch
from pipelines.training.steps.passes import Passes

LAYOUT_PAYS = 120.0
COMPILING_PAYS = 3600.0
"""The seconds of remaining passes from which another layout, and compilation, are tried."""

_TOLERANCE = 0.05
"""The largest `graphs.difference` from the plain pass. Other kernels round otherwise."""


def speed_up(
    passes: Passes,
    batch: Batch,
    remaining: int,
    replays: bool,
    hosts: distributed.ProcessGroup | None,
    training: ExitStack,
) -> list[str]:
    """Change a learner's network to its fastest form. All ranks must call it, and choose alike.

    Args:
        batch: a micro-batch to try it on.
        remaining: the number of passes that are left in the training.
        replays: whether the passes may be replayed as graphs.
        hosts: the ranks' group on the CPU, if there are several.
        training: ends with the training, and then undoes the compilation.

    Returns:
        What was tried and how that ended, for the record.
    """
    with passes.extra_pass():
        expected, seconds = graphs.timed(partial(passes.plain, batch, 1.0), passes.device)
    if remaining * ranks.largest(seconds, hosts) < LAYOUT_PAYS:
        return []
    measure = partial(_seconds, passes, batch, expected, replays)
    learner = passes.learner
    best = ranks.largest(measure(), hosts)
    outcomes = []

    def keeps(name: str) -> bool:
        """Time the network as it is now, note the outcome, and say whether it is the best."""
        nonlocal best
        seconds, fault = _attempt(measure)
        seconds = ranks.largest(seconds, hosts)
        is_better = seconds <= graphs.SLOWEST * best
        outcomes.append(name if is_better else f"not {name}, as {fault or 'that is not faster'}")
        best = seconds if is_better else best
        return is_better

    if learner.takes_channels_last:
        learner.set_layout(torch.channels_last)
        if not keeps("channels last"):
            learner.set_layout(torch.contiguous_format)
    if remaining * best >= COMPILING_PAYS and learner.takes_compilation:
        with ExitStack() as trial:
            trial.enter_context(compiled_parts(learner.network))
            if keeps("compiled"):
                training.enter_context(trial.pop_all())
    return outcomes


def _seconds(passes: Passes, batch: Batch, expected: object, replays: bool) -> float:
    """Time a pass, as a graph if that proves itself.

    Raises:
        VSRError: its result is not the `expected` one.
    """
    replayed = passes.new_replay()
    call = partial(replayed if replays else passes.plain, batch, 1.0)
    for _ in range(3):  # the first call chooses algorithms or compiles, and the second captures
        with passes.extra_pass():
            found, seconds = graphs.timed(call, passes.device)
    deviation = graphs.difference(found, expected)
    replayed.release()
    if deviation > _TOLERANCE:
        raise VSRError(f"its gradients differ by {deviation:.0%}")
    return seconds if deviation <= _TOLERANCE else math.inf  # NaN, as when a loss scale overflows


def _attempt(measure: Callable[[], float]) -> tuple[float, str | None]:
    """Return the seconds of `measure`; or infinity, and the reason why it has failed."""
    try:
        with compiler_errors():
            return measure(), None
    except VSRError as error:
        return math.inf, str(error).partition("): ")[0]
    except RuntimeError as error:
        if is_out_of_gpu_memory(error):
            return math.inf, "that does not fit into the GPU's memory"
        return math.inf, f"that fails ({str(error).splitlines()[0][:200]})"

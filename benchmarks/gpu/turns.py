"""Lets processes warm up at the same time, and then be timed one after the other on an idle GPU."""

from __future__ import annotations

import json
import os
import subprocess
import sys
import time
from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import Any, NamedTuple, NoReturn

_READY, _RESULT = "ready for a turn", "result: "
_SECONDS, _MOST_STEPS, _PREFETCHED = 1.5, 100, 6


class Case(NamedTuple):
    """A module with its arguments, and the folder of the project's code that it runs with."""

    arguments: Sequence[str]
    code: Path


def measure(cases: Mapping[str, Case], in_turn: bool) -> dict[str, dict[str, Any]]:
    """Run the cases together, and return what each has passed to `finish`.

    With `in_turn` they also warm up one by one, for trainings that time their options meanwhile.
    A case that fails prints its error, and has no result.
    """
    results = {}
    with ExitStack() as stack:
        running, ready = {}, []
        for name, case in cases.items():
            running[name] = stack.enter_context(_start(case))
            if in_turn and _read(running[name], _READY):
                ready.append(name)
        if not in_turn:
            ready = [name for name, process in running.items() if _read(process, _READY)]
        for name in ready:
            printed, _ = running[name].communicate("\n")
            if _RESULT in printed:
                results[name] = json.loads(printed.rpartition(_RESULT)[2])
    return results


def _start(case: Case) -> subprocess.Popen[str]:
    path = os.pathsep.join([str(case.code), str(Path(__file__).parents[2])])
    return subprocess.Popen(
        [sys.executable, "-P", "-m", *case.arguments],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        env={**os.environ, "PYTHONPATH": path},
        text=True,
    )


def _read(process: subprocess.Popen[str], wanted: str) -> str | None:
    """Read a process's lines until one that begins with `wanted`; None if it ends before."""
    assert process.stdout is not None
    return next((line for line in process.stdout if line.startswith(wanted)), None)


class StepClock:
    """Times the steps of a training in a process of `measure`. Call it before each step.

    Args:
        warm_up: the steps before it waits for its turn.
    """

    def __init__(self, warm_up: int) -> None:
        self._warm_up = warm_up
        self._first = self._last = -1
        self._began = 0.0

    def __call__(self, step: int) -> float | None:
        """Return the seconds of a step, once enough have been timed."""
        if step == self._warm_up - 1:
            self._began = _now()
        elif step == self._warm_up:
            rough = _now() - self._began
            print(_READY, flush=True)
            input()
            # The samples of the next steps were prepared during the wait.
            self._first = step + (_PREFETCHED if rough < _SECONDS / 5 else 0)
            self._last = self._first + min(max(round(_SECONDS / rough), 2), _MOST_STEPS)
        if step == self._first:
            self._began = _now()
        return (_now() - self._began) / (step - self._first) if step == self._last else None


def finish(**result: object) -> NoReturn:
    """End a process of `measure` with a result."""
    print(_RESULT + json.dumps(result), flush=True)
    os._exit(0)


def _now() -> float:
    """The time, once the GPU has finished its work."""
    import torch

    if torch.cuda.is_available():
        torch.cuda.synchronize()
    return time.perf_counter()

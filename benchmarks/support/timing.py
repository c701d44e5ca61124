"""Times candidates in alternation, keeps the best run of each, and compares them."""

from __future__ import annotations

import signal
import time
from collections.abc import Callable, Mapping, Sequence

import psutil

from pipelines.runtime.processes import descendants


def best(
    candidates: Mapping[str, Callable[[], object]],
    rounds: int = 5,
    clock: Callable[[], float] = time.perf_counter,
) -> dict[str, float]:
    """The seconds of the fastest of `rounds` calls of each candidate. Calls alternate, so that
    noise affects all candidates equally.

    For work on one thread, `time.process_time` as the clock leaves out the turns of other programs.
    """
    seconds = dict.fromkeys(candidates, float("inf"))
    for _ in range(rounds):
        for name, call in candidates.items():
            start = clock()
            call()
            seconds[name] = min(seconds[name], clock() - start)
    return seconds


def in_turns(pids: Sequence[int], turn: float = 1.0) -> list[float]:
    """The seconds that running child processes take until they end, for work that is too long to
    repeat. Only one runs at a time, with its own children, for `turn` seconds. A process that
    sleeps or waits for a disk goes on doing so in the turns of the others.
    """

    def send(process: psutil.Process, number: signal.Signals) -> None:
        process.send_signal(number)
        descendants(lambda child: child.send_signal(number), process.pid)

    def runs(process: psutil.Process) -> bool:
        return bool(process.status() != psutil.STATUS_ZOMBIE)

    seconds = dict.fromkeys(map(psutil.Process, pids), 0.0)
    try:
        for process in seconds:
            send(process, signal.SIGSTOP)
        while any(map(runs, seconds)):
            for process in filter(runs, seconds):
                start = time.perf_counter()
                send(process, signal.SIGCONT)
                while runs(process) and time.perf_counter() - start < turn:
                    time.sleep(turn / 10)
                seconds[process] += time.perf_counter() - start
                send(process, signal.SIGSTOP)
    finally:
        for process in seconds:
            send(process, signal.SIGCONT)
    return list(seconds.values())


def table(
    seconds: Mapping[str, float], base: str, unit: float = 1.0, of: str = "call"
) -> dict[str, float]:
    """Print the milliseconds per `of` and the ratio to `base`, and return the ratios of the others.
    A call processes `unit` of them.
    """
    ratios = {name: value / seconds[base] for name, value in seconds.items()}
    for name, value in seconds.items():
        print(f"  {name:<42} {1000 * value / unit:10.3f} ms/{of} {ratios[name]:9.2f} x {base}")
    return {f"{of}, {name}": ratio for name, ratio in ratios.items() if name != base}

"""The time that the pool adds to each clip, against a bare call of a Ray actor."""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Iterator
from typing import Any
from unittest.mock import patch

import ray

from benchmarks.support.timing import table
from pipelines.runtime.ray import pool
from pipelines.runtime.ray.cluster import connect

CLIPS = 1000


class Nothing:
    """Takes no results, and is an actor that does nothing."""

    def receive(self, clip: str, value: Any) -> int:
        return 0

    def done(self, clip: str) -> None:
        pass

    drop = done


def main() -> dict[str, float]:
    """Print the milliseconds per clip without the start of the workers, and return the ratio."""
    with patch.dict(os.environ, VSR_WORKERS="1"), connect():
        actor: Any = ray.remote(Nothing).options(num_cpus=0).remote()
        calls = _seconds(lambda: [ray.get(actor.done.remote("")) for _ in range(CLIPS)])
        clips = _seconds(lambda: _pool(CLIPS)) - _seconds(lambda: _pool(1))
    return table({"pool": clips, "bare call": calls}, "bare call", CLIPS, of="clip")


def _seconds(call: Callable[[], object]) -> float:
    call()  # warm-up
    start = time.perf_counter()
    call()
    return time.perf_counter() - start


def _pool(clips: int) -> None:
    pool.run(dict.fromkeys(map(str, range(clips)), None), _worker, Nothing(), label="nothing")


def _worker() -> Callable[[Any], Iterator[Any]]:
    return lambda job: iter(())

"""The time that the pool adds to each clip, and the driver's processor time for each clip of a
store.
"""

from __future__ import annotations

import hashlib
import os
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from unittest.mock import patch

import numpy as np
import ray

from benchmarks.support.timing import table
from pipelines.clips.frame_batches import batches
from pipelines.clips.store import ClipAttributes
from pipelines.runtime.ray import pool, store_builder
from pipelines.runtime.ray.cluster import connect

CLIPS = 1000
STORED = 333
"""Clips of Vimeo-90K's size that fill three shards."""
SHAPE = (7, 256, 448, 3)


class Nothing:
    """Takes no results, and is an actor that does nothing."""

    def receive(self, clip: str, value: object) -> int:
        return 0

    def done(self, clip: str) -> None:
        pass

    drop = done


class Unreached[Job, Result](pool.Direct[Job, Result]):
    """Makes workers stream, as on a node without the workspace."""

    def reached(self) -> bool:
        return False


def main() -> dict[str, float]:
    """Print the milliseconds per clip without the start of the workers, and return the ratios."""
    with patch.dict(os.environ, VSR_WORKERS="1"), connect():
        actor = ray.remote(Nothing).options(num_cpus=0).remote()
        calls = _seconds(lambda: [ray.get(actor.done.remote("")) for _ in range(CLIPS)])
        clips = _seconds(lambda: _pool(CLIPS)) - _seconds(lambda: _pool(1))
        _store(1)  # warm-up
        (written, digests), fixed = _store(STORED + 1), _store(1)[0]
        with patch.object(pool, "Direct", Unreached):
            (streamed, wanted), fixed_streamed = _store(STORED + 1), _store(1)[0]
    assert digests == wanted, "the two stores differ"
    driver = {
        "driver's CPU, workers write": written - fixed,
        "driver's CPU, workers stream": streamed - fixed_streamed,
    }
    return {
        **table({"pool": clips, "bare call": calls}, "bare call", CLIPS, of="clip"),
        **table(driver, "driver's CPU, workers stream", STORED, of="clip"),
    }


def _seconds(call: Callable[[], object]) -> float:
    call()  # warm-up
    start = time.perf_counter()
    call()
    return time.perf_counter() - start


def _pool(clips: int) -> None:
    pool.run(dict.fromkeys(map(str, range(clips)), None), _worker, Nothing(), label="nothing")


def _worker() -> pool.Worker[None, object]:
    return lambda job: iter(())


def _store(clips: int) -> tuple[float, list[str]]:
    """The processor seconds of all threads of this process for building a store, and the SHA-256 of
    its files.
    """
    with tempfile.TemporaryDirectory() as folder:
        out, jobs = Path(folder, "store"), {str(index): index for index in range(clips)}
        start = time.process_time()
        store_builder.build(
            jobs, Noise, {"store": (out, None)}, Path(folder, "work"), label="noise"
        )
        seconds = time.process_time() - start
        return seconds, [
            hashlib.sha256(file.read_bytes()).hexdigest() for file in sorted(out.iterdir())
        ]


class Noise:
    """A worker whose clips differ, and take next to no time."""

    def __init__(self) -> None:
        self._frames = np.random.default_rng(0).integers(0, 256, SHAPE, np.uint8)

    def __call__(self, index: int) -> Iterator[store_builder.Part]:
        yield from batches({"rgb": frame + np.uint8(index % 256)} for frame in self._frames)
        yield ClipAttributes("train", 25.0, *SHAPE[1:3])

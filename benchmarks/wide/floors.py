"""The least time that a piece of work could take: that of its decoding, copying or arithmetic."""

from __future__ import annotations

import hashlib
import shutil
import tempfile
import time
from collections.abc import Callable, Iterable
from functools import cache
from pathlib import Path
from typing import NamedTuple

import av

from benchmarks.engines import peak
from benchmarks.support.timing import best


class Floor(NamedTuple):
    """What bounds a piece of work, and how long that takes."""

    name: str
    seconds: float


class Timed(NamedTuple):
    """The time of a piece of work. It has no floor if it does not depend on the input's size."""

    seconds: float
    floor: Floor | None = None


def seconds(work: Callable[[], object]) -> float:
    """The time of one call."""
    return best({"work": work}, rounds=1)["work"]


def decoder(videos: Iterable[Path]) -> Floor:
    """Decoding videos to RGB."""
    start = time.perf_counter()
    for video in videos:
        with av.open(video) as file:
            for frame in file.decode(video=0):
                frame.to_ndarray(format="rgb24")
    return Floor("the decoder", time.perf_counter() - start)


def disk(*folders: Path) -> Floor:
    """Hashing the files of some folders as DVC does, and copying them."""
    files = [path for folder in folders for path in folder.rglob("*") if path.is_file()]
    with tempfile.TemporaryDirectory() as copies:
        start = time.perf_counter()
        for number, file in enumerate(files):
            hashlib.md5(file.read_bytes(), usedforsecurity=False)
            shutil.copyfile(file, Path(copies, str(number)))
        return Floor("the disk", time.perf_counter() - start)


def arithmetic(gmacs: float) -> Floor:
    """Billions of multiply-accumulate operations at the peak rate of a core."""
    return Floor("the arithmetic", gmacs * 1e9 / _peak_rate())


@cache
def _peak_rate() -> float:
    return peak.MULTIPLICATIONS / best({"peak": peak.saturate}, rounds=10)["peak"]

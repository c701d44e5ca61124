"""Frames are read in a thread, a bounded number in advance."""

from __future__ import annotations

import subprocess
import sys
import threading
from collections.abc import Generator
from itertools import count

import numpy as np
import pytest

from pipelines.clips.read_ahead import MAX_BYTES, MAX_FRAMES, read_ahead
from pipelines.support.errors import VSRError


@pytest.mark.parametrize("size, ahead", [(1, MAX_FRAMES), (MAX_BYTES // 4, 4), (2 * MAX_BYTES, 1)])
def test_frames_are_read_while_the_first_is_worked_on(size: int, ahead: int) -> None:
    threads, full, closed = [], threading.Event(), threading.Event()

    def frames() -> Generator[np.ndarray]:
        try:
            for index in count():
                threads.append(threading.get_ident())
                if index == ahead:
                    full.set()
                yield np.broadcast_to(np.uint8(index), size)
        finally:
            closed.set()

    reading = read_ahead(frames())
    assert next(reading)[0] == 0 and full.wait(60)
    del reading
    assert closed.is_set() and len(threads) == 1 + ahead and threading.get_ident() not in threads


def test_an_interruption_while_the_thread_starts_stays_one(monkeypatch: pytest.MonkeyPatch) -> None:
    is_reading, may_end = threading.Event(), threading.Event()
    start = threading.Thread.start

    def frames() -> Generator[np.ndarray]:
        is_reading.set()
        may_end.wait(60)
        yield np.zeros(1)

    def interrupted_start(thread: threading.Thread) -> None:
        start(thread)
        is_reading.wait(0.2)
        raise KeyboardInterrupt

    monkeypatch.setattr(threading.Thread, "start", interrupted_start)
    try:
        with pytest.raises(KeyboardInterrupt):
            next(read_ahead(frames()))
    finally:
        may_end.set()


def test_an_error_follows_the_frames_before_it() -> None:
    def frames() -> Generator[np.ndarray]:
        yield from np.arange(50)[:, None]
        raise VSRError("frame 50 is damaged.")

    found = []
    with pytest.raises(VSRError, match="frame 50 is damaged"):
        for frame in read_ahead(frames()):
            found.append(frame[0])
    assert found == [*range(50)]


def test_a_program_may_end_before_the_frames() -> None:
    program = (
        "import itertools, numpy; from pipelines.clips.read_ahead import read_ahead\n"
        "frames = read_ahead(numpy.zeros(1) for _ in itertools.count()); next(frames)"
    )
    done = subprocess.run(
        [sys.executable, "-c", program], capture_output=True, text=True, timeout=60
    )
    assert (done.returncode, done.stderr) == (0, "")

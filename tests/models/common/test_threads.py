"""Threads of a processor, shared by two computations."""

from __future__ import annotations

import itertools
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from threading import Barrier

import pytest
import torch

from models.common.threads import limit_threads, run_both

CPU = torch.device("cpu")


def settings() -> tuple[int, bool, bool, torch.dtype]:
    """What the operations of the calling thread depend on."""
    autocast = torch.is_autocast_enabled("cpu"), torch.get_autocast_dtype("cpu")
    return torch.get_num_threads(), torch.is_inference_mode_enabled(), *autocast


@pytest.mark.parametrize("threads", [2, 5])
def test_both_run_at_the_same_time(threads: int) -> None:
    meeting = Barrier(2, timeout=60)

    def items(name: str) -> Iterator[tuple[str, object]]:
        for _ in range(3):
            meeting.wait()
            yield name, settings()

    with torch.inference_mode(), torch.autocast("cpu", torch.float16), limit_threads(threads):
        before = settings()
        first, second = run_both(items("first"), items("second"), CPU)
        assert settings() == before
        with ThreadPoolExecutor(1) as new:
            assert new.submit(torch.get_num_threads).result() == threads
    half = threads // 2
    assert first == 3 * [("first", (threads - half, True, True, torch.float16))]
    assert list(second) == 3 * [("second", (half, True, True, torch.float16))]


@pytest.mark.parametrize(
    ("inference", "threads", "device"), [(False, 2, "cpu"), (True, 1, "cpu"), (True, 2, "meta")]
)
def test_otherwise_the_second_runs_as_it_is_read(
    inference: bool, threads: int, device: str
) -> None:
    rest = iter([3, 4])
    with torch.inference_mode(inference), limit_threads(threads):
        first, second = run_both(iter([1, 2]), rest, torch.device(device))
    assert first == [1, 2] and next(rest) == 3 and list(second) == [4]


def test_an_error_ends_both() -> None:
    def failing() -> Iterator[int]:
        yield 0
        raise KeyError("here")

    with torch.inference_mode(), limit_threads(2):
        for iterators in ((failing(), itertools.count()), (iter([1]), failing())):
            with pytest.raises(KeyError, match="here"):
                run_both(*iterators, CPU)
        assert torch.get_num_threads() == 2

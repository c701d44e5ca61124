"""Divides the threads of a CPU between two computations."""

from __future__ import annotations

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from itertools import takewhile
from threading import Event

import torch

from models.native.recycling import recycling


@contextmanager
def limit_threads(count: int) -> Iterator[None]:
    """Run the operations of the calling thread with this number of threads."""
    before = (
        torch.get_num_threads()
    )  # without this call, the first operation of a new thread would set the default again
    torch.set_num_threads(count)
    try:
        yield
    finally:
        torch.set_num_threads(before)


def use_one_core() -> None:
    """Run all later operations of the calling thread on one core; an initializer for thread pools.

    One core also becomes the default of threads that start later.
    """
    torch.get_num_threads()  # or the first operation would set the default again
    torch.set_num_threads(1)


def run_both[Item](
    first: Iterator[Item], second: Iterator[Item], device: torch.device
) -> tuple[list[Item], Iterator[Item]]:
    """Run two iterators that do not depend on each other.

    In inference on a processor with several threads, both run at the same time with half of the
    threads each. That is faster than to share every operation among all threads, which wait for
    each other each time. Otherwise `second` runs when its items are taken, which needs less memory.

    Args:
        first, second: the iterators.
        device: where they compute their items.

    Returns:
        All items of `first`, and an iterator over those of `second`.
    """
    threads = torch.get_num_threads()
    if (
        device.type != "cpu"
        or threads == 1
        or not torch.is_inference_mode_enabled()
        or torch.compiler.is_compiling()
    ):
        return list(first), second
    precision, reduced = torch.get_autocast_dtype("cpu"), torch.is_autocast_enabled("cpu")
    interrupted = Event()

    def run() -> list[Item]:
        with (
            limit_threads(threads // 2),
            torch.inference_mode(),
            torch.autocast("cpu", precision, enabled=reduced),
            recycling(),
        ):
            return list(takewhile(lambda item: not interrupted.is_set(), second))

    with ThreadPoolExecutor(1) as pool:
        running = pool.submit(run)
        try:
            # Threads that start later get the number that was set last, so this one ends last.
            with limit_threads(threads - threads // 2):
                return list(first), _consume(running.result())
        except BaseException:
            interrupted.set()
            raise


def _consume[Item](items: list[Item]) -> Iterator[Item]:
    """Yield the items, and drop the reference to each so that it is freed after its use."""
    while items:
        yield items.pop(0)
